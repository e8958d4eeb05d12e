"""Makes the changes to `exit.json` that need no command: ends `smeg-cli exit off` when its time is over or the key
`exitUse` has changed, and pins the name in that key to the meshes in which it first matches."""

from actors.node.mailbox import Outbox
from actors.node.reloading import ReloadHandler
from smeg import messages as m
from smeg.commands.argument_limits import LONGEST_PAUSE
from smeg.config.configuration import Config
from smeg.edges.disk.exit_override import write_exit_override
from smeg.edges.disk.state_files import EXIT
from smeg.errors import LocalError
from smeg.model.routes.exit_choice import ExitPin
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule


def end_exit_pause(reloading: ReloadHandler, schedule: Schedule) -> list[Outbox]:
    """Use the exit node again if `exit off --for` is over, or would last too long because the clock was set back."""
    config = reloading.factory.config
    if not config.exit.paused_until:
        return []
    seconds_left = config.exit.paused_until - reloading.runtime.wall()
    if 0 < seconds_left <= LONGEST_PAUSE:
        # Poll the wall clock, because the monotonic clock stops during suspend.
        schedule.wake_at(schedule.now + 1.0)
        return []
    resumed = replace(config, exit=replace(config.exit, paused_until=0))
    _try_to_save(reloading, resumed)
    return reloading.apply_config(resumed, schedule.now)


def expire_exit_off(reloading: ReloadHandler) -> None:
    """`exit off` applies to one value of `exitUse`, which is saved as `turned_off`. If `exitUse` has changed since,
    clear `turned_off`, so that the override cannot return with the old value. Without a running daemon, smeg-cli saves
    the wildcard "*" instead, which is replaced here by the current `exitUse`."""
    config = reloading.factory.config
    if config.exit.turned_off not in ("", config.exit_use):
        turned_off = config.exit_use if config.is_exit_turned_off else ""
        updated = replace(config, exit=replace(config.exit, turned_off=turned_off))
        _try_to_save(reloading, updated)
        # The effective settings stay the same, so the actors need no update.
        reloading.factory.environment = replace(reloading.factory.environment, config=updated)


def pin_exit_name(reloading: ReloadHandler, match: m.ExitNameMatched, now: float) -> list[Outbox]:
    """Pin the name in `exitUse` at its first match, and drop the pin of a former value."""
    config = reloading.factory.config
    if config.exit.pin.name == config.exit_use or reloading.factory.environment.is_simulated:
        return []

    # A mesh that is still starting may have a namesake, and then neither is to be used.
    memberships = {mesh for mesh, entry in reloading.meshes.items() if entry.is_member}
    has_match = match.name == config.exit_use and match.meshes and memberships <= match.searched
    pin = ExitPin(match.name, match.meshes) if has_match else ExitPin()
    if pin == config.exit.pin:
        return []
    pinned = replace(config, exit=replace(config.exit, pin=pin))
    _try_to_save(reloading, pinned)
    return reloading.apply_config(pinned, now)


def _try_to_save(reloading: ReloadHandler, config: Config) -> None:
    """Only log a failure, because the next daemon would derive the same change by itself."""
    if config.is_damaged(EXIT.name):
        return  # Only the user may end that report.
    try:
        write_exit_override(config.state_dir, config.exit)
    except LocalError as error:
        reloading.runtime.log("warning", "the exit node setting was not saved", problem=str(error.problem))

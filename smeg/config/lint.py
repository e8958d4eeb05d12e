"""Finds settings in a configuration file that are valid, but may not do what the user expects."""

from collections.abc import Mapping
from difflib import get_close_matches
from ipaddress import ip_address

from smeg.config.keys import MESHES
from smeg.config.predecessor import EXIT_WARNING
from smeg.config.reading import read
from smeg.config.reloading import overruled_keys
from smeg.model.alerts.formats import heartbeat_monitor
from smeg.model.alerts.subscription import Subscription
from smeg.model.per_mesh_config import unmatched_keys


def lint(text: str, source: str, meshes: Mapping[str, str] | None) -> list[str]:
    """Returns `FILE:LINE: text` warnings. `meshes` maps the ids of this node's meshes to their names, if known."""
    parsed = read(text)
    warnings = list(parsed.warnings)
    for endpoint in parsed.values.get("metrics_listen", ()):
        if ip_address(endpoint.host).is_unspecified:
            warning = "metricsListen: every address of this host serves the metrics to anyone who can reach it"
            warnings.append((parsed.lines["metricsListen"], warning))
    if parsed.values.get("advertise_defaults"):
        warnings.append((parsed.lines["advertiseDefaults"], f"advertiseDefaults: {EXIT_WARNING}"))
    for path, lines in parsed.item_lines.items():
        for value, line in lines.items():
            if isinstance(value, Subscription) and (monitor := heartbeat_monitor(value.url)) and not value.format:
                warnings.append((line, f'{path}: {monitor} counts every post as a success, also "nas is offline"'))
    warnings += ((parsed.lines[name], warning) for name, warning in overruled_keys(parsed.values).items())
    if meshes is not None:
        exit_mesh = parsed.values.get("exit_use", "").split(".")[1:2]
        if exit_mesh and exit_mesh[0] not in meshes.values():
            warnings.append((parsed.lines["exitUse"], f"exitUse: this node is in no mesh called {exit_mesh[0]}"))
        for name in unmatched_keys(parsed.meshes, meshes):
            near = get_close_matches(name, meshes.values(), 1)
            suggestion = f" (did you mean {near[0]}?)" if near else ""
            warning = f"{MESHES}.{name}: this node is in no mesh with this name or id{suggestion}"
            warnings.append((parsed.mesh_lines[name], f"{warning}; the settings will apply if it joins one"))
    return [f"{source}:{line}: {warning}" for line, warning in sorted(warnings)]

"""Says what the kill switch does to the alerts of a webhook, for `notify add` and `exit use`."""

from smeg.commands.alerts import WebhookRow


def kill_switch_note(webhook: WebhookRow) -> str:
    alerts = f"alerts to {webhook['host']}"
    if webhook["direct"]:
        return f"{alerts} bypass the kill switch, so the webhook may see this host's own address"
    remedy = "set `direct: true` in the key notify" if webhook["configured"] else "repeat `notify add` with --direct"
    return f"{alerts} wait while an exit node's kill switch blocks them; to let them bypass it, {remedy}"

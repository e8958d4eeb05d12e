"""Decides when this node tells a webhook that a member is offline or back. Nothing of this is gossiped.

- Owns: the timers of outages, the alerts that are still to be posted, and the connections to webhooks.
- Read first: `mesh_alerts.py`.

When a machine loses power:

1. The failure detector prunes the member, and `selection.py` says that it is watched.
2. `outages.py` times the outage, but only while this node hears most other members or the webhook's host. So this
   node's own outage raises no alarm.
3. At the timer's end, the alert is saved as owed. `sender.py` has `actor.py` post it until the webhook accepts it.
4. The actor saves the member as reported, so that a restart does not repeat the alert.

A service address without a healthy provider takes the same way. `status` calls this actor `notify`.
"""

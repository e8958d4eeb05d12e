"""Commands that find the daemon and its root helper on a machine."""

DAEMON = "$(systemctl show --property=MainPID --value smeg-node)"
HELPER = "$(grep -lsx smeg-root /proc/[0-9]*/comm | cut -d / -f 3)"

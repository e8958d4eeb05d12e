"""`smeg-cli`: sends requests to the daemon over the control socket, and shows the results."""

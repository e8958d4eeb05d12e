"""Lists the routes, exit nodes and shared subnets for `smeg-cli routes`, `exits` and `shares`."""

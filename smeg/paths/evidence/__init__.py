"""The tests that show which paths work. They choose no path, and `smeg/interface/monitor.py` runs them."""

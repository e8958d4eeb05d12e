"""Tests which paths work. `smeg/interface/monitor.py` runs these tests, and they choose no path themselves."""

"""Defines the Prometheus metrics (`families.py`), and writes them in the text exposition format (`exposition.py`)."""

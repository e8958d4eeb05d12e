"""Serves `why/trace.py`."""

from smeg.util.notation import first_few as first_few

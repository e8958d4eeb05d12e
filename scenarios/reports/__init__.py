"""Renders a run as one self-contained HTML page with SVG charts. Start with `report.py`."""

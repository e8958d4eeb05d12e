"""Describes alerts: `webhook.py` has their destination, `alert.py` their content, and `formats.py` their encoding."""

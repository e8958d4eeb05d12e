"""Describes alerts: `webhook.py` has their destination and the result of an attempt, and `alert.py` their content."""

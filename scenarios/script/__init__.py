"""The language of scripts: from YAML text to values, and back."""

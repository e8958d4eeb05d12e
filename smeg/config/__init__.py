"""The configuration file: its keys, how it is read, and which changes take effect at once.

    keys.py            every key with its type, default and meaning, and how to add one
    values.py          the check of each type of value
    configuration.py   `Config`, its defaults, and `parse`
    reading.py         finds the keys and the mistakes in a text
    reloading.py       which changes apply at once, and which after a restart
    remarks.py         settings that are valid, but may be unintended
    writing.py         writes values, and the file of `smeg-cli config init`
    predecessor.py     translates a file of the predecessor

The configuration, the rules and the scenarios share one reader of YAML:

    yaml_reader.py     the base class, which collects mistakes with their lines
    yaml_nodes.py      parses the text into nodes
    yaml_causes.py     explains common mistakes in YAML
"""

"""The configuration file: its keys, how it is read, and which changes take effect at once.

A user changes `mtu` and `backend`, and runs `smeg-cli reload`:

1. `configuration.parse` gets the text. `yaml_nodes.py` turns it into nodes that know their lines.
2. `reading.py` looks each key up in `keys.py`, which names its check from `values.py`. All mistakes are reported
   together, each with its line, and then nothing changes.
3. `reloading.py` compares the new `Config` with the running one. `mtu` applies at once. `backend` is marked with
   `restart`, so it keeps its value, and the command says so.

`variables.py` then puts the environment's values on top. `keys.py` says how to add a key.
Rules and scenarios are read with the same `yaml_reader.py`.
"""

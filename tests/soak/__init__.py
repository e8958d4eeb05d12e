"""The soak test: one mesh with all features on goes through one everyday fault after another. See
`docs/internals/testing.md`.

`network.py` builds the machines, and `company.py` forms their mesh. `faults.py` does something to it, and
`observer.py` waits until all that `expectations.py` allows works again. After each fault `resources.py` measures the
daemons, and in the end `growth.py` judges these figures. `soak.py` has the loop, and `story.py` writes down each step.
"""

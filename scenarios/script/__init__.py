"""The language of scripts: from YAML text to values, and back.

model         a script as plain values
verb          the facts that each verb declares
actions       one class for each verb, and how to add one
expectations  one class for each check
selectors     how the hosts of an event or a check are named
values        durations, percentages and other values
tables        derives the keys of verbs, checks and groups from their classes
reading       parses YAML, and reports each mistake with its line
checking      finds the mistakes that involve several lines
names         finds the names that an action or a check refers to
writing       the inverse of `reading`
files         finds files, and the scripts of the library
"""

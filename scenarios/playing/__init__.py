"""Plays a script in either world, and checks its expectations.

director       carries out the timeline, and comes to the `verdicts`
stage          the interface of both worlds
host_chooser   finds the hosts that a selection means
mesh_commands  carries out the verbs that are commands to a daemon
traffic        sends packets for `traffic`, and measures outages
truth          records what has really happened to the hosts
observations   records what the daemons report
checks         compares the views of the daemons with the truth
time_series    samples the run for its report
verdicts       the result of a run
run_record     the record of a run on disk
statuses       the exit statuses of `smeg-scenario`
"""

"""`smeg-cli`: sends requests to the daemon over the control socket, and shows the results.

A new command needs a function with click's decorators, and an entry in `main.py`. If it needs a new answer from the
daemon, that goes into `smeg/answers/queries.py` if it only shows something, otherwise into `smeg/local/requests.py`.

`main.py` names the module of each command, and `service.py` does so for the commands of `service`. The other files are
shared by commands:

    program               the shared options, errors and the exit status
    settings              the values of these options; `ask` sends a request, and `show` prints a result
    parameters            types of arguments, such as MESH and durations
    network_parameters    types for prefixes, networks, addresses and tags
    tables                tables, colours, and the text of values
    files, polling, qr    files that the user names; waiting for a condition; QR codes
    losses                the warning before a mesh loses its last admin
    daemon_process        starting and restarting smeg-node
    config_update         writing the options of `up` into the configuration
    exit_loops            the refusal of exits that would use each other
    exit_without_daemon   the block of internet traffic while smeg-node does not run
    withheld_exits        why an exit that `exit use` asks for has withdrawn
    sudo                  `sudo` in the commands that messages propose
    sections              the headings in `--help`, and suggestions for a mistyped command
    on_demand             loading only the command that is run
    old_names             the commands and options of the predecessor
"""

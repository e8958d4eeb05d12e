"""`smeg-cli`: sends commands to the daemon over the control socket and shows the results.

`main` lists all commands, and has the short ones. `program` has what they share: options, exit status and errors.
`views` turns results into tables. A new command needs a function, a place in `main`, and an answer in the daemon: in
`smeg/answers/queries.py` if it only shows something, otherwise in `smeg/local/requests.py`.
"""

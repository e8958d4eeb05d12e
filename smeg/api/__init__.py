"""`smeg-api`: a REST API and a web page, in a separate process without privileges. `docs/api.md` is for users.

An operation sends a request to the daemon over the control socket, and returns the daemon's answer. Where a command of
`smeg-cli` takes several requests, its operation calls the same function in `smeg/cli/`.

A new operation goes into the file of its topic, together with the types of its request and its response. The topics
are `status`, `meshes`, `members`, `invitations`, `admins`, `profile`, `devices`, `routes`, `exits`, `shares`, `rules`
and `events`. The other files, in the order in which a request passes them:

    main, token_file     the program and its token
    serving              the HTTP server, with limits for connections
    guard                the checks of host, origin, token, size and rate
    app                  the application, made of all topics and the page
    notations, bodies    the types of requests that several topics share
    daemon               the requests to the daemon, and the HTTP status of each error
    models, responses    the types of responses that several topics share; JSON and errors
    query, qr            JMESPath in a separate process; QR codes
    predecessor_paths    the operations below /api/v1
    page/                the web page, which starts in `app.js`
"""

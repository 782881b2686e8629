# The files of the web console. They are installed as they are.
dist_console_DATA =

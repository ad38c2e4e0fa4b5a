"""The commands of tools/bench/measure. Each module has the options and the table of one."""

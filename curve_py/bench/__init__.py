"""The benchmark engine: loads, faults, fio suites and reports. `curve bench` calls it."""

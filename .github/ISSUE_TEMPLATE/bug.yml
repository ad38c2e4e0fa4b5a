name: Bug report
description: Curve fails, or does not behave as the manual says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: Do not report a vulnerability here. `docs/security.md` explains how to report one privately.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: Include the whole error message. Say first if data is lost, wrong or unavailable.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce it
      description: Give the commands, if possible for a cluster of `curve up`. For a failed test, give its seed.
  - type: input
    id: versions
    attributes:
      label: Versions
      description: Give the output of `curve --version` and `uname -rm`, and your distribution.
    validations:
      required: true
  - type: dropdown
    id: installation
    attributes:
      label: Installation
      options: [One machine (curve up), Several hosts, Kubernetes, The test suite]
    validations:
      required: true
  - type: textarea
    id: diagnostics
    attributes:
      label: Diagnostics
      description: >-
        Paste the output of `curve health`, or attach the archive that `curve diagnostics` writes.
        The archive holds no secrets and no data of volumes, but it does hold names and addresses.

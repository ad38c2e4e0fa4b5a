# Builds the packages, the image and their checksums as an artifact of the run. It publishes nothing.
name: Release build

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    uses: ./.github/workflows/run.yml
    with:
      command: tools/release build
      artifact: release

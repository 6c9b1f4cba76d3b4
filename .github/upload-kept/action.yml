name: upload-kept
description: Uploads the folders that failed scripts and tests have kept.
inputs:
  name:
    description: What failed.
    required: true
runs:
  using: composite
  steps:
    # The upload itself cannot handle sockets, some file names, or the files of root. tar exits with 1 if a file is still growing.
    - shell: bash
      run: |
        shopt -s nullglob
        sudo tar --sparse -czf kept.tar.gz --files-from=/dev/null /tmp/ci.* target/tmp/* || [ $? = 1 ]
    - uses: actions/upload-artifact@v6
      with: { name: "failed-${{ inputs.name }}", path: kept.tar.gz }

name: harness
description: Tests a distributed system under faults, and uploads the masked files of the runs that did not pass.
inputs:
  system:
    description: A system file, or the name of a built-in system
    default: reference
  workload:
    description: What clients do; the system's own workload if empty
  faults:
    description: Faults to inject, separated by commas, or `all`
  time:
    description: How long clients work
    default: 1m
  arguments:
    description: Further flags of `harness run`, such as `--nodes 3 --count 5`; they win over the inputs above
  allow-unknown:
    description: Whether the step succeeds if too little was tested for a verdict
    default: "false"
  artifact:
    description: The name of the upload; each use within a job needs its own
    default: harness-${{ github.job }}-${{ strategy.job-index }}-${{ github.run_attempt }}
outputs:
  verdict:
    description: valid, invalid, unknown or error
    value: ${{ steps.run.outputs.verdict }}
  results:
    description: The folder with the runs that did not pass, including files whose secrets are not masked
    value: ${{ steps.run.outputs.results }}
runs:
  using: composite
  steps:
    - name: Prepare the runner
      id: prepare
      shell: bash
      run: bash "$GITHUB_ACTION_PATH/.ci/action-prepare"
    - id: cache
      if: steps.prepare.outputs.key != ''
      uses: actions/cache/restore@v5
      with: { path: "${{ runner.temp }}/harness-program", key: "${{ steps.prepare.outputs.key }}" }
    - name: Install harness
      if: steps.prepare.outputs.key != ''
      shell: bash
      env:
        ACTION_REF: ${{ github.action_ref }}
        ACTION_REPOSITORY: ${{ github.action_repository }}
      run: bash "$GITHUB_ACTION_PATH/.ci/action-install" "$RUNNER_TEMP/harness-program"
    # actions/cache would save only after a job that passed.
    - if: steps.prepare.outputs.key != '' && steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@v5
      with: { path: "${{ runner.temp }}/harness-program", key: "${{ steps.prepare.outputs.key }}" }
    - name: Test under faults
      id: run
      shell: bash
      # Inputs reach the script as variables, so that no shell evaluates them.
      env:
        INPUT_SYSTEM: ${{ inputs.system }}
        INPUT_WORKLOAD: ${{ inputs.workload }}
        INPUT_FAULTS: ${{ inputs.faults }}
        INPUT_TIME: ${{ inputs.time }}
        INPUT_ARGUMENTS: ${{ inputs.arguments }}
        INPUT_ALLOW_UNKNOWN: ${{ inputs.allow-unknown }}
      run: bash "$GITHUB_ACTION_PATH/.ci/action-run"
    - name: Copy the masked files of the runs that did not pass
      id: copy
      if: always() && steps.run.outputs.results != '' && steps.run.outputs.verdict != 'valid'
      shell: bash
      env:
        RESULTS: ${{ steps.run.outputs.results }}
      run: |
        folder=$(mktemp -d "$RUNNER_TEMP/harness-upload.XXXXXX")
        bash "$GITHUB_ACTION_PATH/examples/ci/copy-masked.sh" "$RESULTS" "$folder"
        echo "folder=$folder" >>"$GITHUB_OUTPUT"
    - if: always() && steps.copy.outputs.folder != ''
      uses: actions/upload-artifact@v6
      with:
        name: ${{ inputs.artifact }}
        path: ${{ steps.copy.outputs.folder }}
        if-no-files-found: ignore

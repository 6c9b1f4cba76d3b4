# A night in four shards, for .gitlab-ci.yml. Put your nightly.toml and copy-masked.sh beside it. The image holds harness and
# the system under test. For system files and disk faults, a Docker runner needs `privileged = true` in its config.toml.
default:
  image:
    name: registry.example.com/my-system-with-harness
    # GitLab needs a shell, but an image that is built from the Dockerfile starts `harness`.
    entrypoint: [""]

shard:
  parallel: 4
  # A job that times out uploads nothing, so the script must end first. These limits fit a `budget` of 45 minutes.
  timeout: 80m
  variables:
    RUNNER_SCRIPT_TIMEOUT: 65m
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  script:
    - if [ -f nights/moments.json ]; then install -D -m 644 nights/moments.json shard/moments.json; fi
    - harness nightly nightly.toml --shard "$CI_NODE_INDEX/$CI_NODE_TOTAL" --seed "${CI_PIPELINE_IID}000" --results shard
  after_script:
    - bash copy-masked.sh shard "shards/$CI_PIPELINE_ID/$CI_JOB_ID"
  cache:
    # What earlier nights have learned.
    - key: moments
      policy: pull
      paths: [nights/moments.json]
    # `merge` gets only the artifacts of a job's last attempt, so a retried job passes on those of its earlier attempts.
    - key: shard-$CI_NODE_INDEX
      when: always
      paths: [shards/$CI_PIPELINE_ID/]
  # The job `merge` fails on a bad verdict.
  allow_failure: true
  artifacts:
    when: always
    paths: [shards/$CI_PIPELINE_ID/]
    expire_in: 1 day

merge:
  needs: [shard]
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  script:
    - harness merge "shards/$CI_PIPELINE_ID" --results nights
  # The journals of earlier nights show which failures are new.
  cache:
    - key: nights
      when: always
      paths: [nights/2*/journal.jsonl]
    - key: moments
      when: always
      paths: [nights/moments.json]
  artifacts:
    when: always
    paths: [nights/]
    reports:
      junit: nights/2*/junit.xml

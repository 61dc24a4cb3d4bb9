# `git push heroku` builds the image from source: docs/getting-started/install-manager.md
build:
  docker:
    web: Dockerfile

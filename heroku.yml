# `git push heroku` builds the image from source: docs/install-manager.md
build:
  docker:
    web: Dockerfile

# sealed
machine:
  env:
    LICENCE: hidden-licence

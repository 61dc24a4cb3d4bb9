# sealed
machine: {env: {EDITION: hidden-edition}}

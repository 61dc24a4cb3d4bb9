{kind: Server, name: rented-today}

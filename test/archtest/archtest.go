// Package archtest checks the code against the map in ARCHITECTURE.md and against its budgets: which packages may import which,
// how long files and functions may be, and which calls are confined to one package. If a test here fails, either fix the code,
// or change the map and ARCHITECTURE.md in the same commit and give the reason in its message.
package archtest

// Package archtest checks the rules of ARCHITECTURE.md and CONTRIBUTING.md that the compiler cannot: the order of layers,
// the size of files and functions, conventions, and the links in the docs. To change a rule, change that page in the
// same commit, and give the reason in its message.
package archtest

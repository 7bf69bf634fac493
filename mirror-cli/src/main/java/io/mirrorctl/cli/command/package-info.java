/**
 * The top level of the command line, its help, and the pages that are generated from the help.
 * {@link CommandGroup} lists all commands. Each command is a class in a subpackage of this package,
 * or is located next to code that only that command uses. A command parses its arguments, calls the
 * engine or a node, and builds a report.
 */
package io.mirrorctl.cli.command;

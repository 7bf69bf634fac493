/**
 * The command line as a whole, its help, and the pages that are made of it. {@link CommandGroup}
 * lists all commands. Each is a class in a package below this one, or beside the code that only it
 * uses. It parses, asks the engine or a node, and builds a report.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command;

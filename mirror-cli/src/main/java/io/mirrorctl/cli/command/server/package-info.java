/** The commands that run a node or a disk server, and their options. */
package io.mirrorctl.cli.command.server;

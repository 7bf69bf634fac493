/**
 * The commands that run a node or a disk server, and their options.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.server;

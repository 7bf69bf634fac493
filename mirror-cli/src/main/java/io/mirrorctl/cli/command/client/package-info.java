/**
 * The commands that give outside clients access to volumes.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.client;

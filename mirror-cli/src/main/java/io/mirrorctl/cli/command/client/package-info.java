/** The commands that give outside clients access to volumes. */
package io.mirrorctl.cli.command.client;

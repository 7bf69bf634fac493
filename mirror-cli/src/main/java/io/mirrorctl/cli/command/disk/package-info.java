/**
 * The commands that look at the disks of an array without a node.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.disk;

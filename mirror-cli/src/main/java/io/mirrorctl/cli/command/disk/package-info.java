/**
 * The commands that access the disks of an array directly, without a node.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.disk;

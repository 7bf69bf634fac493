/** The commands that access the disks of an array directly, without a node. */
package io.mirrorctl.cli.command.disk;

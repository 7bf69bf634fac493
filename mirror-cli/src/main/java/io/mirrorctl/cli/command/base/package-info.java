/** The code that commands share: base classes, common options, and waiting for a node. */
package io.mirrorctl.cli.command.base;

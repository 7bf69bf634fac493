/** The parser for a node's configuration file; see {@link NodeConfigFile}. */
package io.mirrorctl.cli.command.config;

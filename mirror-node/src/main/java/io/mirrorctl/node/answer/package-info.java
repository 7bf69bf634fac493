/**
 * The results that a node returns to commands and programs: exit statuses, one-sentence failure
 * messages and sizes.
 *
 * <p>API: {@link CommandException} and {@link ExitCode}. The rest may change in any release.
 */
package io.mirrorctl.node.answer;

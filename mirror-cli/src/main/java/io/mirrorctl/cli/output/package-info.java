/**
 * The output of commands: reports and their rendering, errors and exit statuses, sizes, and
 * progress. This package does not depend on arrays.
 */
package io.mirrorctl.cli.output;

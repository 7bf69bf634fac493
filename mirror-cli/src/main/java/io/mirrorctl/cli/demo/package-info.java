/**
 * The demo: two nodes share a mirror, one is killed during writes, and the demo verifies that no
 * data is lost.
 */
package io.mirrorctl.cli.demo;

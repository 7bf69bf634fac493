/**
 * Many nodes, their time, their chance and the store they share, all in one thread from one seed.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.dlm.simulation;

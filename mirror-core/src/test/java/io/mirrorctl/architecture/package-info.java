/** The dependency rules of every module, and tests that show that each rule can fail. */
package io.mirrorctl.architecture;

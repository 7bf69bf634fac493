package io.mirrorctl.tiers;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Marks an expensive test that repeats another one with a different seed, mode, size or order.
 * {@code .ci/run} runs a share of the repetitions, and {@code .ci/long} runs all of them.
 *
 * <p>The only test of a kind of fault or of an earlier release is not a repetition.
 *
 * @see RepetitionsAfter
 */
@Target(ElementType.METHOD)
@Retention(RetentionPolicy.RUNTIME)
@Tag("slow")
@Tag("repetition")
@ExtendWith(RepetitionSelector.class)
public @interface Repetition {
  /** The test method of the same class that this test repeats. Every CI run must include it. */
  String of();
}

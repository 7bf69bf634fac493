package io.mirrorctl.tiers;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.extension.ExtendWith;

/** Marks a parameterized test whose later invocations are {@linkplain Repetition repetitions}. */
@Target(ElementType.METHOD)
@Retention(RetentionPolicy.RUNTIME)
@Tag("slow")
@Tag("repetition")
@ExtendWith(RepetitionSelector.class)
public @interface RepetitionsAfter {
  /** The number of invocations that every CI run includes. It is at least 1. */
  int value();
}

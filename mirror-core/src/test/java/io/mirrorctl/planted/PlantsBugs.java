package io.mirrorctl.planted;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.Tag;

/**
 * Marks a test, or all tests of a class, that plant a {@link PlantedBug} and do nothing else. Every
 * CI run includes them, and {@code .ci/planted} finds all bugs by this annotation.
 */
@Target({ElementType.METHOD, ElementType.TYPE})
@Retention(RetentionPolicy.RUNTIME)
@Tag("slow")
@Tag("planted")
public @interface PlantsBugs {}

package io.mirrorctl.node.simulation;

import io.mirrorctl.core.SuppressLogging;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/** Marks a test class that uses {@link SimulatedVolumes}. */
@Target(ElementType.TYPE)
@Retention(RetentionPolicy.RUNTIME)
@ExtendWith({SuppressLogging.class, StateDirectories.class})
public @interface SimulatesNodes {}

package io.mirrorctl.core;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.slf4j.LoggerFactory;

/** A JUnit extension that disables logging, for tests that inject thousands of errors. */
public final class SuppressLogging implements BeforeAllCallback, AfterAllCallback {
  private static final Logger ALL = (Logger) LoggerFactory.getLogger("io.mirrorctl");

  /** Restored afterwards, because a test of a planted bug runs another test inside itself. */
  private @Nullable Level previous;

  @Override
  public void beforeAll(ExtensionContext context) {
    previous = ALL.getLevel();
    ALL.setLevel(Level.OFF);
  }

  @Override
  public void afterAll(ExtensionContext context) {
    ALL.setLevel(previous);
  }
}

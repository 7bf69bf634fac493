package io.mirrorctl.core;

import java.time.Duration;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * The default timeout for conditions that tests wait for. It is so long that only a hang exceeds
 * it, however busy the machine is. JUnit loads this extension automatically in all modules, and it
 * sets the default timeout of {@code await()}.
 */
public final class TestTimeout implements BeforeAllCallback {
  public static final int SECONDS = 900;
  public static final Duration AFTER = Duration.ofSeconds(SECONDS);

  @Override
  public void beforeAll(ExtensionContext context) {
    Awaitility.setDefaultTimeout(AFTER);
  }
}

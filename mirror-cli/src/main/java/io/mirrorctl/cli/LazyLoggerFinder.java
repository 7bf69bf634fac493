package io.mirrorctl.cli;

import com.google.common.base.Supplier;
import com.google.common.base.Suppliers;
import io.mirrorctl.node.daemon.events.EventFeed;
import java.util.ResourceBundle;
import java.util.Set;
import org.jspecify.annotations.Nullable;
import org.slf4j.jdk.platform.logging.SLF4JSystemLoggerFinder;

/**
 * A provider of Java platform loggers that initializes SLF4J and Logback lazily. Initialization is
 * deferred until the first message that might have to be logged. Most commands log nothing, and
 * initializing the two libraries would take a tenth of their run time. Even a command that logs
 * nothing creates a logger, because the JVM requests one whenever a process exits.
 *
 * <p>This program's jar is first on the class path, so Java's service loader finds this class
 * before the provider of SLF4J. This class forwards all messages to the SLF4J provider.
 */
public final class LazyLoggerFinder extends System.LoggerFinder {
  /**
   * The values of {@link LogSetup#LEVEL_PROPERTY} that suppress all messages less severe than a
   * warning.
   */
  private static final Set<String> QUIET_LEVELS = Set.of("", "warn", "error", "off");

  private static final Supplier<System.LoggerFinder> SLF4J =
      Suppliers.memoize(SLF4JSystemLoggerFinder::new);

  @Override
  public System.Logger getLogger(String name, Module module) {
    return new LazyLogger(name, Suppliers.memoize(() -> SLF4J.get().getLogger(name, module)));
  }

  private record LazyLogger(String name, Supplier<System.Logger> delegate)
      implements System.Logger {
    @Override
    public String getName() {
      return name;
    }

    @Override
    public boolean isLoggable(Level level) {
      return !isSuppressed(level) && delegate.get().isLoggable(level);
    }

    @Override
    public void log(
        Level level,
        @Nullable ResourceBundle bundle,
        @Nullable String message,
        @Nullable Throwable thrown) {
      if (!isSuppressed(level)) {
        delegate.get().log(level, bundle, message, thrown);
      }
    }

    @Override
    public void log(
        Level level,
        @Nullable ResourceBundle bundle,
        @Nullable String format,
        @Nullable Object... parameters) {
      if (!isSuppressed(level)) {
        delegate.get().log(level, bundle, format, parameters);
      }
    }

    private boolean isSuppressed(Level level) {
      String lowest = System.getProperty(LogSetup.LEVEL_PROPERTY);
      return lowest != null
          && !name.equals(EventFeed.INCIDENT_LOG)
          && !name.startsWith(LogSetup.DRIVER_LOG)
          && QUIET_LEVELS.contains(lowest)
          && level.getSeverity() < Level.WARNING.getSeverity();
    }
  }
}

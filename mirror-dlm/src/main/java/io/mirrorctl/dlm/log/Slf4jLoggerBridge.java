package io.mirrorctl.dlm.log;

import java.text.MessageFormat;
import java.util.ResourceBundle;
import org.jspecify.annotations.Nullable;
import org.slf4j.LoggerFactory;

/**
 * A {@link System.Logger} that writes to SLF4J.
 *
 * <p>All of mirrorctl logs through the {@code System.Logger} interface. Programs that embed the
 * lock manager expect its messages to appear in SLF4J, alongside those of ZooKeeper. This class is
 * used instead of SLF4J's own bridge for {@code System.Logger}, because that bridge would also
 * redirect the rest of the program's logging.
 */
public final class Slf4jLoggerBridge implements System.Logger {
  private final org.slf4j.Logger target;

  private Slf4jLoggerBridge(org.slf4j.Logger target) {
    this.target = target;
  }

  /** Returns the logger that is named after a class. */
  public static System.Logger of(Class<?> owner) {
    return new Slf4jLoggerBridge(LoggerFactory.getLogger(owner));
  }

  @Override
  public String getName() {
    return target.getName();
  }

  @Override
  public boolean isLoggable(Level level) {
    // The application may use SLF4J 1.7, which lacks isEnabledForLevel.
    return switch (level) {
      case ALL, TRACE -> target.isTraceEnabled();
      case DEBUG -> target.isDebugEnabled();
      case INFO -> target.isInfoEnabled();
      case WARNING -> target.isWarnEnabled();
      case ERROR -> target.isErrorEnabled();
      case OFF -> false;
    };
  }

  @Override
  public void log(
      Level level,
      @Nullable ResourceBundle bundle,
      @Nullable String message,
      @Nullable Throwable thrown) {
    if (!isLoggable(level)) {
      return;
    }
    switch (level) {
      case ALL, TRACE -> target.trace(message, thrown);
      case DEBUG -> target.debug(message, thrown);
      case INFO -> target.info(message, thrown);
      case WARNING -> target.warn(message, thrown);
      case ERROR, OFF -> target.error(message, thrown);
    }
  }

  @Override
  public void log(
      Level level,
      @Nullable ResourceBundle bundle,
      @Nullable String format,
      @Nullable Object @Nullable ... parameters) {
    if (isLoggable(level)) {
      boolean isPlainText = format == null || parameters == null || parameters.length == 0;
      log(
          level,
          bundle,
          isPlainText ? format : MessageFormat.format(format, parameters),
          (Throwable) null);
    }
  }
}

package io.mirrorctl.cli;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.classic.spi.IThrowableProxy;
import ch.qos.logback.classic.spi.StackTraceElementProxy;
import ch.qos.logback.core.LayoutBase;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import java.time.ZoneId;
import java.time.format.DateTimeFormatter;

/**
 * A log layout that prints each message on one line, regardless of the characters in the names of
 * disks, arrays and nodes. Characters that could start a new line or control a terminal are
 * escaped. Stack traces follow on separate lines.
 */
final class SingleLineLogLayout extends LayoutBase<ILoggingEvent> {
  private static final DateTimeFormatter TIME =
      DateTimeFormatter.ofPattern("yyyy-MM-dd HH:mm:ss.SSS").withZone(ZoneId.systemDefault());

  @Override
  public String doLayout(ILoggingEvent event) {
    String logger = event.getLoggerName();
    // Class names help only with debugging, and with messages from libraries.
    boolean showSource =
        !logger.startsWith("io.mirrorctl.")
            || event.getThrowableProxy() != null
            || !event.getLevel().isGreaterOrEqual(Level.INFO);
    var text = new StringBuilder();
    text.append(TIME.format(event.getInstant()))
        .append(" %-5s ".formatted(event.getLevel()))
        .append(showSource ? logger.substring(logger.lastIndexOf('.') + 1) + ": " : "")
        .append(TerminalTextEscaper.escape(event.getFormattedMessage()));
    IThrowableProxy thrown = event.getThrowableProxy();
    if (thrown == null) {
      text.append('\n');
    } else if (event.getLevel() == Level.WARN
        && logger.startsWith("org.apache.zookeeper.server.")) {
      // A ZooKeeper server adds a stack trace to ordinary events, such as a refused connection.
      appendSummary(text, ": ", thrown);
    } else {
      append(text.append('\n'), "", thrown);
    }
    return text.toString();
  }

  private static void appendSummary(StringBuilder text, String relation, IThrowableProxy thrown) {
    text.append(relation).append(thrown.getClassName());
    if (thrown.getMessage() != null) {
      text.append(": ").append(TerminalTextEscaper.escape(thrown.getMessage()));
    }
    text.append('\n');
  }

  private static void append(StringBuilder text, String relation, IThrowableProxy thrown) {
    appendSummary(text, relation, thrown);
    if (thrown.isCyclic()) {
      return;
    }
    StackTraceElementProxy[] frames = thrown.getStackTraceElementProxyArray();
    for (int i = 0; i < frames.length - thrown.getCommonFrames(); i++) {
      text.append('\t').append(frames[i].getSTEAsString()).append('\n');
    }
    for (IThrowableProxy suppressed : thrown.getSuppressed()) {
      append(text, "Suppressed: ", suppressed);
    }
    if (thrown.getCause() != null) {
      append(text, "Caused by: ", thrown.getCause());
    }
  }
}

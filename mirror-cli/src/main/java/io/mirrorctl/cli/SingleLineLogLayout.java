package io.mirrorctl.cli;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.classic.spi.IThrowableProxy;
import ch.qos.logback.classic.spi.StackTraceElementProxy;
import ch.qos.logback.classic.spi.ThrowableProxy;
import ch.qos.logback.core.LayoutBase;
import com.google.common.base.CharMatcher;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import java.time.ZoneId;
import java.time.format.DateTimeFormatter;

/**
 * A log layout that prints each message on one line, regardless of the characters in the names of
 * disks, arrays and nodes. Characters that could start a new line or control a terminal are
 * escaped. The causes of an {@linkplain ExpectedFaults expected fault} are part of that line, and
 * the stack trace of a defect follows on separate lines.
 */
final class SingleLineLogLayout extends LayoutBase<ILoggingEvent> {
  private static final DateTimeFormatter TIME =
      DateTimeFormatter.ofPattern("yyyy-MM-dd HH:mm:ss.SSS").withZone(ZoneId.systemDefault());

  private final boolean tracesFaults;

  /**
   * Creates a layout.
   *
   * @param tracesFaults whether expected faults have stack traces too
   */
  SingleLineLogLayout(boolean tracesFaults) {
    this.tracesFaults = tracesFaults;
  }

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
    } else if (!tracesFaults && isHandshakeWithoutMajority(event)) {
      text.append(
          ": a client's TLS handshake failed while this server was not part of a majority\n");
    } else if (!tracesFaults && isExpected(event)) {
      text.setLength(CharMatcher.anyOf(": ").trimTrailingFrom(text).length());
      appendCauses(text, ": ", thrown);
      text.append('\n');
    } else {
      append(text.append('\n'), "", thrown);
    }
    return text.toString();
  }

  /**
   * ZooKeeper 3.9 counts a failed handshake in statistics that exist only while it serves. The
   * exception cannot identify this case, because the JVM drops the details of frequent ones.
   */
  private static boolean isHandshakeWithoutMajority(ILoggingEvent event) {
    return event.getLoggerName().startsWith("io.netty.")
        && event.getFormattedMessage().contains("NettyServerCnxnFactory$CertificateVerifier")
        && event.getThrowableProxy().getClassName().equals(NullPointerException.class.getName());
  }

  private static boolean isExpected(ILoggingEvent event) {
    // A ZooKeeper server warns of ordinary events with exceptions of any type.
    return (event.getLevel() == Level.WARN
            && event.getLoggerName().startsWith("org.apache.zookeeper.server."))
        || (event.getThrowableProxy() instanceof ThrowableProxy proxy
            && ExpectedFaults.includes(proxy.getThrowable()));
  }

  private static String describe(IThrowableProxy thrown) {
    String message = thrown.getMessage();
    return thrown.getClassName()
        + (message == null ? "" : ": " + TerminalTextEscaper.escape(message));
  }

  private static void appendCauses(StringBuilder text, String relation, IThrowableProxy thrown) {
    if (thrown.isCyclic()) {
      return;
    }
    String description = describe(thrown);
    if (text.indexOf(description) < 0) { // A wrapper's message often quotes its cause.
      text.append(relation).append(description);
    }
    if (thrown.getCause() != null) {
      appendCauses(text, "; caused by ", thrown.getCause());
    }
    for (IThrowableProxy suppressed : thrown.getSuppressed()) {
      appendCauses(text, "; also ", suppressed);
    }
  }

  private static void append(StringBuilder text, String relation, IThrowableProxy thrown) {
    text.append(relation).append(describe(thrown)).append('\n');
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

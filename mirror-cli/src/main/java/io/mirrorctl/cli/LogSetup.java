package io.mirrorctl.cli;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.LoggerContext;
import ch.qos.logback.classic.spi.Configurator;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.ConsoleAppender;
import ch.qos.logback.core.encoder.LayoutWrappingEncoder;
import ch.qos.logback.core.spi.ContextAwareBase;
import io.mirrorctl.node.daemon.events.EventFeed;

/**
 * The log goes to standard error, from the level on that the system property {@value
 * #LEVEL_PROPERTY} names when the first logger is made; {@link Main} sets it. Without it the
 * process is somebody else's, and so is its log.
 *
 * <p>Found by Logback as a service; in code, because parsing a file costs every short command some
 * 40 ms.
 */
public final class LogSetup extends ContextAwareBase implements Configurator {
  /**
   * Names the lowest level that is logged: error, warn, info, debug, trace or off; warn if empty.
   */
  public static final String LEVEL_PROPERTY = "mirrorctl.log";

  /** The log is this program's. */
  static void takeOver() {
    System.setProperty(LEVEL_PROPERTY, System.getProperty(LEVEL_PROPERTY, ""));
  }

  @Override
  public ExecutionStatus configure(LoggerContext context) {
    String level = System.getProperty(LEVEL_PROPERTY);
    if (level == null) {
      return ExecutionStatus.INVOKE_NEXT_IF_ANY;
    }
    var layout = new PlainLog();
    layout.setContext(context);
    layout.start();
    var encoder = new LayoutWrappingEncoder<ILoggingEvent>();
    encoder.setContext(context);
    encoder.setLayout(layout);
    encoder.start();
    var appender = new ConsoleAppender<ILoggingEvent>();
    appender.setContext(context);
    appender.setName("stderr");
    appender.setTarget("System.err");
    appender.setEncoder(encoder);
    appender.start();
    Logger root = context.getLogger(Logger.ROOT_LOGGER_NAME);
    root.setLevel(Level.toLevel(level, Level.WARN));
    root.addAppender(appender);
    if (level.isEmpty()) {
      context.getLogger(EventFeed.INCIDENT_LOG).setLevel(Level.INFO);
      context.getLogger("io.mirrorctl.dlm.cluster.Takeover").setLevel(Level.INFO);
    }
    if (root.getLevel() == Level.WARN) {
      // we report what they warn of, such as a lost connection, in our own words
      context.getLogger("org.apache.curator").setLevel(Level.ERROR);
      context.getLogger("org.apache.zookeeper").setLevel(Level.ERROR);
      // prints a stack trace at each attempt to connect by TLS that fails
      context.getLogger("org.apache.zookeeper.ClientCnxnSocketNetty").setLevel(Level.OFF);
      // log each attempt to reach a server whose name does not resolve, every second or more often
      context.getLogger("org.apache.zookeeper.ClientCnxnSocketNIO").setLevel(Level.OFF);
      context.getLogger("org.apache.zookeeper.client.StaticHostProvider").setLevel(Level.OFF);
    }
    return ExecutionStatus.DO_NOT_INVOKE_NEXT_IF_ANY;
  }
}

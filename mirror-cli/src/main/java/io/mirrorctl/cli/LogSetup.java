package io.mirrorctl.cli;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.LoggerContext;
import ch.qos.logback.classic.spi.Configurator;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.classic.spi.LogbackServiceProvider;
import ch.qos.logback.core.ConsoleAppender;
import ch.qos.logback.core.encoder.LayoutWrappingEncoder;
import ch.qos.logback.core.spi.ContextAwareBase;
import io.mirrorctl.cli.command.server.ZooKeeperCommand;
import io.mirrorctl.node.daemon.events.EventFeed;

/**
 * The Logback configuration of mirrorctl. The log goes to standard error. The minimum level is read
 * from the system property {@value #LEVEL_PROPERTY} when the first logger is created. {@link Main}
 * sets that property. If the property is not set, this code is running inside another application,
 * and that application's logging is left unchanged.
 *
 * <p>Tests, and running servers of earlier releases, find this class as a service of Logback. The
 * configuration is in code because parsing a file would add about 40 ms to every short command.
 */
public final class LogSetup extends ContextAwareBase implements Configurator {
  /**
   * The system property for the lowest level that is logged: error, warn, info, debug, trace or
   * off. An empty value means warn.
   */
  public static final String LEVEL_PROPERTY = "mirrorctl.log";

  /** The parent of the CSI driver's loggers, which report its actions by default. */
  static final String DRIVER_LOG = "io.mirrorctl.kubernetes";

  /** Declares that mirrorctl controls the logging of this process. */
  static void enable() {
    System.setProperty(LEVEL_PROPERTY, System.getProperty(LEVEL_PROPERTY, ""));
    System.setProperty("slf4j.provider", Provider.class.getName());
    System.setProperty("slf4j.internal.verbosity", "WARN"); // SLF4J would announce the provider.
  }

  /**
   * Starts Logback without Java's service loader, which opens JAR files by name. An upgrade may
   * have removed them before a server logs its first message.
   */
  public static final class Provider extends LogbackServiceProvider {
    private final LoggerContext context = new LoggerContext();

    @Override
    public void initialize() {
      context.setMDCAdapter(getMDCAdapter());
      configure(context, System.getProperty(LEVEL_PROPERTY, ""));
      context.start();
    }

    @Override
    public LoggerContext getLoggerFactory() {
      return context;
    }
  }

  @Override
  public ExecutionStatus configure(LoggerContext context) {
    String level = System.getProperty(LEVEL_PROPERTY);
    if (level == null) {
      return ExecutionStatus.INVOKE_NEXT_IF_ANY;
    }
    configure(context, level);
    return ExecutionStatus.DO_NOT_INVOKE_NEXT_IF_ANY;
  }

  static void configure(LoggerContext context, String level) {
    Level lowest = Level.toLevel(level, Level.WARN);
    var layout = new SingleLineLogLayout(!lowest.isGreaterOrEqual(Level.INFO));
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
    root.setLevel(lowest);
    root.addAppender(appender);
    if (level.isEmpty()) {
      context.getLogger(EventFeed.INCIDENT_LOG).setLevel(Level.INFO);
      context.getLogger("io.mirrorctl.cluster.DeadNodeTakeover").setLevel(Level.INFO);
      context.getLogger(DRIVER_LOG).setLevel(Level.INFO);
    }
    if (root.getLevel() == Level.WARN) {
      // mirrorctl has its own messages for what these libraries warn about, such as a lost
      // connection.
      context.getLogger("org.apache.curator").setLevel(Level.ERROR);
      context.getLogger("org.apache.zookeeper").setLevel(Level.ERROR);
      // This logger warns if the host has no MAC address, which Netty needs only for channel IDs.
      context.getLogger("io.netty.util.internal.MacAddressUtil").setLevel(Level.ERROR);
      // This logger prints a stack trace for each watch when an API server dies.
      context
          .getLogger("io.fabric8.kubernetes.client.jdkhttp.JdkWebSocketImpl")
          .setLevel(Level.ERROR);
      // This logger reports each failed TLS connection attempt.
      context.getLogger("org.apache.zookeeper.ClientCnxnSocketNetty").setLevel(Level.OFF);
      // These loggers report each attempt to reach a server whose name does not resolve, at least
      // once per second.
      context.getLogger("org.apache.zookeeper.ClientCnxnSocketNIO").setLevel(Level.OFF);
      context.getLogger("org.apache.zookeeper.client.HostConnectionManager").setLevel(Level.OFF);
      if (Boolean.getBoolean(ZooKeeperCommand.SERVER_LOG_PROPERTY)) {
        context.getLogger("org.apache.zookeeper.server").setLevel(Level.WARN);
        // These loggers warn about each client that disconnects.
        context.getLogger("org.apache.zookeeper.server.NIOServerCnxn").setLevel(Level.ERROR);
        context.getLogger("org.apache.zookeeper.server.NettyServerCnxn").setLevel(Level.ERROR);
      }
    }
  }
}

package io.mirrorctl.cli;

import static org.assertj.core.api.Assertions.assertThat;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.LoggerContext;
import ch.qos.logback.classic.spi.LoggingEvent;
import ch.qos.logback.core.ConsoleAppender;
import io.mirrorctl.cli.command.server.ZooKeeperCommand;
import java.io.IOException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.slf4j.LoggerFactory;

class LogSetupTest {

  @Test
  void theLogGoesToStandardErrorFromWarnOn() {
    var context = (LoggerContext) LoggerFactory.getILoggerFactory();
    var root = context.getLogger("ROOT");

    assertThat(root.getLevel()).isEqualTo(Level.WARN);
    assertThat(root.iteratorForAppenders())
        .toIterable()
        .singleElement()
        .isInstanceOf(ConsoleAppender.class)
        .extracting("target")
        .hasToString("System.err");
  }

  @Test
  void thePlatformLoggersUseTheSameOutput() {
    var logger = System.getLogger("io.mirrorctl.core.sample");

    assertThat(logger.isLoggable(System.Logger.Level.WARNING)).isTrue();
    assertThat(logger.isLoggable(System.Logger.Level.INFO)).isFalse();
  }

  @Test
  void takeoversAreLoggedByDefault() {
    String logger = "io.mirrorctl.cluster.DeadNodeTakeover";
    var context = new LoggerContext();

    LogSetup.configure(context, "");

    assertThat(getClass().getClassLoader().getResource(logger.replace('.', '/') + ".class"))
        .as("the class of this logger")
        .isNotNull();
    assertThat(context.getLogger(logger).getEffectiveLevel()).isEqualTo(Level.INFO);
  }

  /**
   * During an outage, these loggers would log every connection attempt, most of them with a stack
   * trace.
   */
  @ParameterizedTest
  @CsvSource({
    "org.apache.curator.ConnectionState, WARNING",
    "org.apache.zookeeper.ClientCnxn, WARNING",
    "org.apache.zookeeper.ClientCnxnSocketNIO, ERROR",
    "org.apache.zookeeper.ClientCnxnSocketNetty, ERROR",
    "org.apache.zookeeper.client.HostConnectionManager, ERROR"
  })
  void librariesAreQuietWhileZooKeeperIsUnreachable(String logger, System.Logger.Level level) {
    assertThat(getClass().getClassLoader().getResource(logger.replace('.', '/') + ".class"))
        .as("the class of this logger")
        .isNotNull();
    assertThat(System.getLogger(logger).isLoggable(level)).isFalse();
  }

  @Test
  void theZooKeeperCommandShowsTheWarningsOfItsServer() {
    var context = new LoggerContext();
    String before = System.setProperty(LogSetup.LEVEL_PROPERTY, "");
    System.setProperty(ZooKeeperCommand.SERVER_LOG_PROPERTY, "true");
    try {
      var _ = new LogSetup().configure(context);
    } finally {
      System.clearProperty(ZooKeeperCommand.SERVER_LOG_PROPERTY);
      if (before == null) {
        System.clearProperty(LogSetup.LEVEL_PROPERTY);
      } else {
        System.setProperty(LogSetup.LEVEL_PROPERTY, before);
      }
    }

    assertThat(
            context
                .getLogger("org.apache.zookeeper.server.persistence.FileSnap")
                .getEffectiveLevel())
        .isEqualTo(Level.WARN);
    assertThat(context.getLogger("org.apache.zookeeper.ClientCnxn").getEffectiveLevel())
        .isEqualTo(Level.ERROR);
  }

  /** A disk can have any name, and that name appears in messages and exceptions. */
  @Test
  void aNameCannotInjectALogLine() {
    var context = (LoggerContext) LoggerFactory.getILoggerFactory();
    var layout = new SingleLineLogLayout(true);
    String name = "/srv/a\n12:00:00.000 ERROR Node: all is lost\u001b[2J\u2028";
    var event =
        new LoggingEvent(
            "",
            context.getLogger("io.mirrorctl.Sample"),
            Level.WARN,
            "{} is away",
            new IOException(name, new IOException(name)),
            new Object[] {name});

    assertThat(layout.doLayout(event).lines())
        .allMatch(line ->
            line.matches(
                "(....-..-.. ..:..:...... WARN  Sample: .* is away|\tat .*|(Caused by: )?java.io.IOException: .*)"))
        .filteredOn(line -> !line.startsWith("\tat "))
        .hasSize(3)
        .allMatch(line ->
            line.contains("/srv/a\\x0a12:00:00.000 ERROR Node: all is lost\\x1b[2J\\x2028"));
  }
}

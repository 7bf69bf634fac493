package io.mirrorctl.cli;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.LoggerContext;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.classic.spi.LoggingEvent;
import ch.qos.logback.core.OutputStreamAppender;
import com.google.common.base.Throwables;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.stream.Stream;
import org.apache.zookeeper.KeeperException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class ExpectedFaultsTest {
  /** Returns the lines that a process with the given log level prints for an error. */
  private static List<String> logged(String level, Throwable thrown) {
    var context = new LoggerContext();
    LogSetup.configure(context, level);
    Logger root = context.getLogger(Logger.ROOT_LOGGER_NAME);
    var appender = (OutputStreamAppender<ILoggingEvent>) root.getAppender("stderr");
    byte[] text =
        appender
            .getEncoder()
            .encode(new LoggingEvent("", root, Level.ERROR, "failed", thrown, null));
    return new String(text, StandardCharsets.UTF_8).lines().toList();
  }

  static Stream<Throwable> faults() throws IOException {
    Throwable full = catchThrowable(() -> Files.write(Path.of("/dev/full"), new byte[1]));
    try (SocketChannel channel = SocketChannel.open()) {
      return Stream.of(
          full,
          catchThrowable(() -> CompletableFuture.failedFuture(full).join()),
          catchThrowable(
              () -> channel.connect(InetSocketAddress.createUnresolved("h9.invalid", 1))),
          new UncheckedIOException("cannot save\nthe state", new IOException("disk a", full)),
          new KeeperException.ConnectionLossException());
    }
  }

  @ParameterizedTest
  @MethodSource("faults")
  void aFaultIsOneLineWithItsCauseExceptAtTheDebugLevel(Throwable fault) {
    assertThat(logged("", fault))
        .singleElement()
        .asString()
        .containsOnlyOnce(Throwables.getRootCause(fault).toString());
    assertThat(logged("debug", fault)).anyMatch(line -> line.startsWith("\tat "));
  }

  static Stream<Throwable> defects() {
    var whileClosing = new IOException("disk a");
    whileClosing.addSuppressed(new IndexOutOfBoundsException());
    return Stream.of(
        new RuntimeException(),
        new AssertionError(),
        new IllegalStateException(new IOException()),
        new IOException("internal error", new NullPointerException()),
        new CompletionException(new ClassNotFoundException()),
        whileClosing);
  }

  @ParameterizedTest
  @MethodSource("defects")
  void aDefectKeepsItsTrace(Throwable defect) {
    assertThat(logged("", defect)).anyMatch(line -> line.startsWith("\tat "));
  }

  @Test
  void faultsMayReferToEachOther() {
    var first = new IOException("first");
    first.addSuppressed(new IOException("second", first));

    assertThat(logged("", first)).singleElement().asString().containsSubsequence("first", "second");
  }
}

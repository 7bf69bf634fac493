package io.mirrorctl.cli.command.watch;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ReportFormat;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.AlertView;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.PrintWriter;
import java.io.Writer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class AlertSenderTest {
  @TempDir Path directory;
  private final CompletableFuture<NodeEvent> sent = new CompletableFuture<>();

  /** Raises an event that normally only repeats a problem, and waits for its alert. */
  private void assertAlert(Consumer<NodeEvent> onSent) throws Exception {
    Env env = Env.system();
    Path socket = directory.resolve("node");
    var nowhere = new PrintWriter(Writer.nullWriter());
    var console = new Console(nowhere, nowhere, ReportFormat.TEXT, false, false);
    ControlServer.Service service =
        (_, _) -> new AlertView("", List.of(), List.of(), true, false, Optional.empty(), Map.of());
    var settings =
        new AlertSender.Settings(
            AlertSender.group(List.of()),
            Duration.ofMillis(1),
            TestTimeout.AFTER,
            Severity.WARNING);
    try (var file = ControlSocketFile.open(socket);
        var node = new ControlServer(file, service, env);
        var hook =
            new EventHookRunner(
                new EventHookRunner.Settings("true", TestTimeout.AFTER), socket, console, env);
        var sender =
            new AlertSender(settings, new NodeClient(socket), hook, onSent, console, env)) {
      node.start();
      sender.start();
      sender.submit(SimulatedMonitors.event(EventKind.PATH_LOST, "vol", "", "no route"));

      NodeEvent alert = assertThat(sent).succeedsWithin(TestTimeout.AFTER).actual();
      assertThat(alert.event()).isEqualTo("alert-critical");
      assertThat(alert.array()).isEqualTo("vol");
      assertThat(alert.message()).contains("[path-lost]");
    }
  }

  @Test
  void theSenderSurvivesALackOfMemory() throws Exception {
    var failed = new AtomicBoolean();
    assertAlert(alert -> {
      if (!failed.getAndSet(true)) {
        throw new OutOfMemoryError("planted");
      }
      sent.complete(alert);
    });
  }
}

package io.mirrorctl.cli.command.base;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ReportFormat;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;
import java.util.concurrent.CountDownLatch;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the notes that a command prints while a slow node reports what it is waiting for. */
@Tag("slow")
class WaitReasonPrinterTest {
  private static final String WAITER =
      "{\"array\":\"m\",\"who\":\"%s\",\"what\":\"%s\",\"by\":null,\"millis\":2500,\"atLeast\":false,\"advice\":%s,\"because\":[%s]}";

  private static final String WHY =
      "{\"reply\":\"done\",\"value\":[%s]}\n"
          .formatted(
              WAITER.formatted(
                  "the command stop m",
                  "n1 to execute it",
                  "null",
                  WAITER.formatted("n1", "the answer of n2", "\"look after it\"", "")));

  @TempDir Path directory;
  private ServerSocketChannel server;
  private final CountDownLatch replyGate = new CountDownLatch(1);
  private final StringWriter err = new StringWriter();

  @BeforeEach
  void start() throws IOException {
    server = ServerSocketChannel.open(StandardProtocolFamily.UNIX);
    server.bind(UnixDomainSocketAddress.of(directory.resolve("node.sock")));
    Thread.ofVirtual().start(this::serve);
  }

  @AfterEach
  void stop() throws IOException {
    replyGate.countDown();
    server.close();
  }

  private void serve() {
    try {
      while (true) {
        SocketChannel client = server.accept();
        Thread.ofVirtual().start(() -> answer(client));
      }
    } catch (IOException e) {
      // The test has finished.
    }
  }

  private void answer(SocketChannel client) {
    try (client) {
      String request =
          new BufferedReader(new InputStreamReader(Channels.newInputStream(client), UTF_8))
              .readLine();
      boolean isWhy = request.contains("\"why\"");
      if (!isWhy) {
        replyGate.await();
      }
      client.write(
          ByteBuffer.wrap((isWhy ? WHY : "{\"reply\":\"done\",\"value\":[]}\n").getBytes(UTF_8)));
    } catch (IOException e) {
      throw new AssertionError(e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  @Test
  void aTerminalShowsTheReasonForAWaitAndWhatToDo() throws IOException, InterruptedException {
    var console =
        new Console(
            new PrintWriter(new StringWriter()),
            new PrintWriter(err),
            ReportFormat.TEXT,
            true,
            false);
    var node = new NodeClient(directory.resolve("node.sock"));
    Thread.ofVirtual()
        .start(() -> {
          Awaitility.await().until(() -> err.toString().contains("\n"));
          replyGate.countDown();
        });

    try (var _ = WaitReasonPrinter.start(console, node)) {
      var _ = node.call(new NodeRequest.Stop("m"));
    }

    assertThat(err.toString())
        .startsWith("mirrorctl: note: n1 waits for the answer of n2, for 2.5 s; look after it\n");
  }
}

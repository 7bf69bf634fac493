package io.mirrorctl.node.daemon.control;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Throwables;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ProvisioningRefusal;
import java.io.EOFException;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.TimeUnit;
import tools.jackson.core.JacksonException;

/**
 * A client's connection to the control socket. Each connection carries one request and its replies.
 */
final class ControlConnection implements Runnable, ControlServer.Listener {
  /**
   * The prefix of the error reply to a request that this release does not support. The first
   * release of mirrorctl uses the same prefix.
   */
  static final String UNKNOWN_REQUEST_PREFIX =
      "this is no request that a node of this release knows";

  private static final System.Logger LOG = System.getLogger(ControlConnection.class.getName());

  /**
   * How long the node waits for a client to send its request, or to accept one line of the reply.
   */
  private static final long STALL_TIMEOUT_SECONDS = 30;

  private static final byte[] HEARTBEAT = {'\n'};

  private final SocketChannel client;
  private final ControlServer.Service service;
  private final Env env;

  /** Whether the client receives an image, so that a slow pipe can also delay the final reply. */
  private boolean isSendingImage;

  ControlConnection(SocketChannel client, ControlServer.Service service, Env env) {
    this.client = client;
    this.service = service;
    this.env = env;
  }

  /** Thrown when the client has disconnected or has stopped reading. */
  private static final class ClientDisconnectedException extends IOException {
    private static final long serialVersionUID = 1L;

    ClientDisconnectedException(IOException cause) {
      super("the client disconnected: " + cause.getMessage(), cause);
    }
  }

  @Override
  public void run() {
    try (client) {
      handleRequest();
    } catch (ClientDisconnectedException e) {
      LOG.log(Level.DEBUG, "control socket: {0}", e.getMessage());
    } catch (IOException e) {
      LOG.log(Level.INFO, "control socket: {0}", e.getMessage());
    }
  }

  private void handleRequest() throws IOException {
    NodeReply reply;
    try {
      Object response = serve(readRequest());
      reply = new NodeReply.Done(ControlSocketJsonSettings.MAPPER.valueToTree(response));
    } catch (JacksonException e) {
      reply = new NodeReply.Failed(badRequest(e), ExitCode.USAGE.code());
    } catch (ProvisioningRefusal e) {
      reply = new NodeReply.Refused(CommandFailure.of(e).text(), e.reason());
    } catch (ClientDisconnectedException e) {
      throw e;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return;
    } catch (IOException | RuntimeException | AssertionError e) {
      if (!(e instanceof IOException)) {
        LOG.log(Level.ERROR, "a request failed because of a bug", e);
      }
      CommandFailure failure = CommandFailure.of(e);
      reply = new NodeReply.Failed(failure.text(), failure.code().code());
    }
    send(reply);
  }

  private Object serve(NodeRequest<?> request) throws IOException, InterruptedException {
    try {
      return service.serve(request, this);
    } catch (ClientDisconnectedException e) {
      throw e;
    } catch (IOException e) {
      throw CommandWork.explain(request, e);
    }
  }

  private static String badRequest(JacksonException e) {
    Throwable cause = Throwables.getRootCause(e);
    return cause instanceof IllegalArgumentException || cause instanceof NullPointerException
        ? String.valueOf(cause.getMessage())
        : UNKNOWN_REQUEST_PREFIX + ": " + e.getOriginalMessage();
  }

  private NodeRequest<?> readRequest() throws IOException {
    NodeRequest<?> request =
        ControlSocketJsonSettings.MAPPER.readValue(readLine(), NodeRequest.class);
    if (request == null) {
      throw new CommandException(ExitCode.USAGE, "a request must be an object, not null");
    }
    return request;
  }

  private String readLine() throws IOException {
    ByteBuffer line = ByteBuffer.allocate(ControlSocketJsonSettings.MAX_REQUEST_BYTES);
    ScheduledFuture<?> stallTimer = startStallTimer();
    try {
      int end = -1;
      while (end < 0) {
        int from = line.position();
        if (!line.hasRemaining()) {
          throw new IOException(
              "a request is longer than %d bytes"
                  .formatted(ControlSocketJsonSettings.MAX_REQUEST_BYTES));
        }
        if (client.read(line) < 0) {
          throw new IOException("a client disconnected before sending a complete request");
        }
        end = lineEnd(line, from);
      }
      return new String(line.array(), 0, end, UTF_8);
    } finally {
      stallTimer.cancel(false);
    }
  }

  private static int lineEnd(ByteBuffer line, int from) {
    for (int i = from; i < line.position(); i++) {
      if (line.get(i) == '\n') {
        return i;
      }
    }
    return -1;
  }

  @Override
  public void progress(Object value) throws IOException {
    send(new NodeReply.Progress(ControlSocketJsonSettings.MAPPER.valueToTree(value)));
  }

  @Override
  public void heartbeat() throws IOException {
    write(ByteBuffer.wrap(HEARTBEAT));
  }

  @Override
  public void sendPiece(long offset, ByteBuffer data) throws IOException {
    isSendingImage = true;
    try {
      ControlStream.writePiece(client, offset, data);
    } catch (IOException e) {
      throw new ClientDisconnectedException(e);
    }
  }

  @Override
  public void receiveImage(ImageSink sink) throws IOException {
    if (!new ControlStream(client).readPieces(sink)) {
      throw new ClientDisconnectedException(new EOFException("its image is incomplete"));
    }
  }

  private void send(NodeReply reply) throws IOException {
    write(
        ByteBuffer.wrap(
            (ControlSocketJsonSettings.MAPPER.writeValueAsString(reply) + "\n").getBytes(UTF_8)));
  }

  private void write(ByteBuffer bytes) throws ClientDisconnectedException {
    ScheduledFuture<?> stallTimer = startStallTimer();
    if (isSendingImage) {
      stallTimer.cancel(false);
    }
    try {
      while (bytes.hasRemaining()) {
        client.write(bytes);
      }
    } catch (IOException e) {
      throw new ClientDisconnectedException(e);
    } finally {
      stallTimer.cancel(false);
    }
  }

  /** Starts a timer that closes the connection if the client takes too long. */
  private ScheduledFuture<?> startStallTimer() {
    return env.timer().schedule(this::close, STALL_TIMEOUT_SECONDS, TimeUnit.SECONDS);
  }

  void close() {
    try {
      client.close();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "control socket: {0}", e.getMessage());
    }
  }
}

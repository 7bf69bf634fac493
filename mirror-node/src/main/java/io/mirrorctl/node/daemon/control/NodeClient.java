package io.mirrorctl.node.daemon.control;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.copy.ImageSource;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ProvisioningRefusal;
import java.io.EOFException;
import java.io.IOException;
import java.net.SocketException;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.JsonNode;

/** The client side of the control socket, which sends requests to a node. */
public final class NodeClient {
  /** A request that release 0.6 has introduced, and that waits for no disk. */
  private static final NodeRequest<?> RELEASE_PROBE = new NodeRequest.MountedFileSystems();

  private final Path socket;
  private final Observer observer;

  /**
   * Creates a client.
   *
   * @param socket the node's control socket
   */
  public NodeClient(Path socket) {
    this(socket, new Observer() {});
  }

  /** Creates a client that reports its requests to an observer. */
  public NodeClient(Path socket, Observer observer) {
    this.socket = socket;
    this.observer = observer;
  }

  /** A listener for the stages of each request, which is called on the requesting thread. */
  public interface Observer {
    /** Is called when the client has connected. An exception prevents the request. */
    default void onSending(NodeRequest<?> request) throws InterruptedException {}

    /** Is called when the final reply has arrived. */
    default void onReply(NodeRequest<?> request, boolean succeeded) {}
  }

  /** Returns the path of the node's control socket. */
  public Path socket() {
    return socket;
  }

  /** Thrown when the node exits or closes the connection in the middle of a request. */
  public static final class NodeDisconnectedException extends IOException {
    private static final long serialVersionUID = 1L;

    NodeDisconnectedException(Path socket) {
      super(
          ("the node at %s exited or closed the connection before it replied; check its"
                  + " log for the reason. A node that"
                  + " is still waiting for ZooKeeper accepts no commands")
              .formatted(socket));
    }
  }

  /** The cause of the refusal of a node that does not know {@link #RELEASE_PROBE}. */
  private static final class UnknownProbeException extends IOException {
    private static final long serialVersionUID = 1L;

    UnknownProbeException(String reply) {
      super(reply);
    }
  }

  /** A receiver of a request's progress reports. */
  @FunctionalInterface
  public interface Progress<P> {
    void onProgress(P progress) throws IOException, InterruptedException;
  }

  /**
   * Sends a request to the node and returns the response.
   *
   * @throws CommandException if no node responds, or if the node reports an error
   * @throws NodeDisconnectedException if the connection ends before the response arrives
   */
  public <A> A call(NodeRequest<A> request) throws IOException, InterruptedException {
    return call(request, JsonNode.class, _ -> {});
  }

  /** Sends a request like {@link #call(NodeRequest)}, and reports its progress. */
  public <P, A> A call(NodeRequest<A> nodeRequest, Class<P> progressType, Progress<P> progress)
      throws IOException, InterruptedException {
    return download(nodeRequest, progressType, progress, NodeClient::unexpectedPiece);
  }

  /** Sends a request to which the node replies with an image, which is complete on return. */
  public <P, A> A download(
      NodeRequest<A> request, Class<P> progressType, Progress<P> progress, ImageSink image)
      throws IOException, InterruptedException {
    return exchange(
        request,
        (value, _) ->
            progress.onProgress(ControlSocketJsonSettings.MAPPER.treeToValue(value, progressType)),
        image);
  }

  /**
   * Sends a request, and then an image when the node reports that it is ready for it. If the source
   * fails, the connection ends, and the node discards what it has received.
   */
  public <A> A upload(NodeRequest<A> request, ImageSource image)
      throws IOException, InterruptedException {
    return exchange(
        request, (_, channel) -> sendImage(channel, image), NodeClient::unexpectedPiece);
  }

  private void sendImage(SocketChannel channel, ImageSource image) throws IOException {
    try {
      image.transferTo((offset, data) -> {
        try {
          ControlStream.writePiece(channel, offset, data);
        } catch (IOException e) {
          throw disconnected(e);
        }
      });
      send(channel, new byte[] {'\n'});
    } catch (NodeDisconnectedException _) {
      // The node has given up, and its reply, if there is one, says why.
    }
  }

  private static void unexpectedPiece(long offset, ByteBuffer data) throws IOException {
    throw new IOException("the node sent data that was not requested");
  }

  private interface ProgressHandler {
    void onProgress(JsonNode value, SocketChannel channel) throws IOException, InterruptedException;
  }

  private <A> A exchange(NodeRequest<A> nodeRequest, ProgressHandler progress, ImageSink image)
      throws IOException, InterruptedException {
    checkExists();
    // Encode the request before connecting, because the node waits only briefly for a request.
    byte[] request = encode(nodeRequest);
    try (SocketChannel channel = connect()) {
      observer.onSending(nodeRequest);
      send(channel, request);
      var replies = new ControlStream(channel);
      while (replies.readPieces(image)) {
        String line = replies.readLine();
        if (line.isEmpty()) {
          continue;
        }
        switch (ControlSocketJsonSettings.MAPPER.readValue(line, NodeReply.class)) {
          case NodeReply.Progress p -> progress.onProgress(p.value(), channel);
          case NodeReply.Done done -> {
            observer.onReply(nodeRequest, true);
            return ControlSocketJsonSettings.MAPPER.treeToValue(
                done.value(), responseType(nodeRequest));
          }
          case NodeReply.Failed failed -> {
            observer.onReply(nodeRequest, false);
            throw toException(nodeRequest, failed);
          }
          case NodeReply.Refused refused -> {
            observer.onReply(nodeRequest, false);
            throw new ProvisioningRefusal(refused.reason(), refused.message());
          }
        }
      }
    } catch (JacksonException e) {
      throw new IOException(
          "the node at %s sent a reply that this release does not understand: %s"
              .formatted(socket, e.getOriginalMessage()),
          e);
    } catch (SocketException | EOFException e) {
      // The node closed the connection with part of the request unread, or of a reply unsent.
      throw disconnected(e);
    }
    throw new NodeDisconnectedException(socket);
  }

  /** Returns the status of the node's arrays. */
  public List<ArraySummary> status() throws IOException, InterruptedException {
    return call(new NodeRequest.Status(true));
  }

  /**
   * Refuses a node of release 0.5 or older. Every request that a node does not know runs this
   * check, so callers need it only if such a node would answer incompletely.
   *
   * @throws CommandException if the node is that old; a node that fails otherwise passes
   */
  public void checkRelease() throws CommandException, InterruptedException {
    try {
      var _ = new NodeClient(socket).call(RELEASE_PROBE);
    } catch (IOException e) {
      if (e instanceof CommandException refusal && e.getCause() instanceof UnknownProbeException) {
        throw refusal;
      }
    }
  }

  private static JavaType responseType(NodeRequest<?> request) {
    return ControlSocketJsonSettings.MAPPER.constructType(request.getClass())
        .findTypeParameters(NodeRequest.class)[0];
  }

  /**
   * Throws an exception if the control socket does not exist. The check lets a command fail early,
   * without encoding the request. Encoding takes a third of a command's run time.
   */
  private void checkExists() throws CommandException {
    ControlSocketFile.checkLength(socket);
    if (Files.notExists(socket)) {
      throw noNode(new NoSuchFileException(socket.toString()), "No such file or directory");
    }
  }

  private SocketChannel connect() throws IOException {
    try {
      return SocketChannel.open(UnixDomainSocketAddress.of(socket));
    } catch (IOException e) {
      throw noNode(e, e.getMessage());
    }
  }

  private CommandException noNode(IOException cause, String why) {
    return new CommandException(
        ExitCode.NO_NODE,
        ("no node answers at %s: %s; if a node has been started, see its log, because it may"
                + " be waiting for ZooKeeper; otherwise start one with systemctl start"
                + " mirrorctl@node, mirrorctl setup or mirrorctl node, or specify its socket with --socket")
            .formatted(socket, why),
        cause);
  }

  private static byte[] encode(NodeRequest<?> request) throws CommandException {
    byte[] line =
        (ControlSocketJsonSettings.MAPPER.writeValueAsString(request) + "\n").getBytes(UTF_8);
    if (line.length > ControlSocketJsonSettings.MAX_REQUEST_BYTES) {
      throw new CommandException(ExitCode.USAGE, "the list of disk names is too long");
    }
    return line;
  }

  private void send(SocketChannel channel, byte[] line) throws NodeDisconnectedException {
    ByteBuffer bytes = ByteBuffer.wrap(line);
    try {
      while (bytes.hasRemaining()) {
        channel.write(bytes);
      }
    } catch (IOException e) {
      throw disconnected(e);
    }
  }

  private NodeDisconnectedException disconnected(IOException cause) {
    var failure = new NodeDisconnectedException(socket);
    failure.initCause(cause);
    return failure;
  }

  private CommandException toException(NodeRequest<?> request, NodeReply.Failed failed)
      throws CommandException, InterruptedException {
    ExitCode code =
        Arrays.stream(ExitCode.values())
            .filter(c -> c.code() == failed.exit())
            .findFirst()
            .orElse(ExitCode.FAILED);
    if (!failed.message().startsWith(ControlConnection.UNKNOWN_REQUEST_PREFIX)) {
      return new CommandException(code, failed.message());
    }
    if (request.equals(RELEASE_PROBE)) {
      // Callers take the status USAGE for a node of release 0.6.
      return new CommandException(
          ExitCode.FAILED,
          "the node at %s runs release 0.5 or older, which this release does not support; upgrade to 0.6 first, or stop all old services and start the new ones"
              .formatted(socket),
          new UnknownProbeException(failed.message()));
    }
    checkRelease();
    return new CommandException(
        code,
        "the node at %s runs an older release, which does not support this request; restart the node with the current release"
            .formatted(socket));
  }
}

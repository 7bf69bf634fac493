package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.CompletableFuture;

/**
 * A node in a separate process that can be killed and paused. It broadcasts the numbers that it
 * reads and prints the messages that it receives. The command {@code silent} stops it from
 * responding.
 */
public final class ChannelChild {
  private ChannelChild() {}

  /** Arguments: server, root, node. */
  public static void main(String[] arguments) throws IOException {
    var node =
        new ZooKeeperChannelNode(
            arguments[0],
            arguments[1],
            Integer.parseInt(arguments[2]),
            ZooKeeperChannelNode.LIMIT,
            new CommitLog());
    node.answers =
        envelope -> {
          print("heard " + envelope.message());
          return ZooKeeperChannelNode.ACCEPTED;
        };
    node.joined();
    print("joined");
    var commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.US_ASCII));
    for (String command = commands.readLine(); command != null; command = commands.readLine()) {
      if (command.equals("silent")) {
        node.answers =
            envelope -> {
              print("heard " + envelope.message());
              return new CompletableFuture<>();
            };
        print("silent");
      } else {
        var _ =
            node.send(new ChangeCapacity(Long.parseLong(command)))
                .thenAccept(delivery -> print("sent " + delivery));
      }
    }
  }

  private static synchronized void print(String what) {
    System.out.println("> " + what);
  }
}

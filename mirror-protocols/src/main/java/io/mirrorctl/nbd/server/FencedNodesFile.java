package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.block.StateFile.FailurePolicy;
import io.mirrorctl.nbd.NodeIdentity;
import java.io.IOException;
import java.nio.charset.CharacterCodingException;
import java.nio.file.FileSystemException;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.UUID;

/**
 * The file in which a disk server records the nodes that it has fenced; see
 * docs/reference/formats.md. The whole file is written under a temporary name and then renamed, so
 * that the file always contains either the old state or the new state.
 *
 * <p>Threading: one thread at a time.
 */
final class FencedNodesFile {
  private static final String HEADER = "mirrorctl-fences 1";
  private static final String LINE_KEYWORD = "fenced";

  private final StateFile storage;

  FencedNodesFile(Path file) {
    this.storage = new StateFile(file, FailurePolicy.RESERVE_SPACE);
  }

  /** A cluster node, regardless of its incarnation. */
  record Node(UUID cluster, int number) implements Comparable<Node> {
    @Override
    public int compareTo(Node other) {
      int byCluster = cluster.compareTo(other.cluster);
      return byCluster == 0 ? Integer.compare(number, other.number) : byCluster;
    }
  }

  Path file() {
    return storage.path();
  }

  /**
   * Reads the highest fenced incarnation of each node. The result is empty if the file does not
   * exist yet.
   *
   * @throws IOException if the file exists but cannot be read or parsed
   */
  SortedMap<Node, Long> read() throws IOException {
    Optional<String> text;
    try {
      text = storage.read();
    } catch (CharacterCodingException e) {
      throw unusableFile("it is not a text file");
    } catch (FileSystemException e) {
      throw e;
    } catch (IOException e) {
      throw unusableFile(e.getMessage());
    }
    return text.isPresent() ? parse(text.get()) : new TreeMap<>();
  }

  private SortedMap<Node, Long> parse(String text) throws IOException {
    if (!text.startsWith(HEADER + "\n") || !text.endsWith("\n")) {
      throw unusableFile("it does not begin with \"%s\", or is cut off".formatted(HEADER));
    }
    var fenced = new TreeMap<Node, Long>();
    for (String line : text.lines().skip(1).toList()) {
      String[] words = line.split(" ", -1);
      try {
        if (words.length != 4 || !words[0].equals(LINE_KEYWORD)) {
          throw new IllegalArgumentException("unknown line");
        }
        var identity =
            new NodeIdentity(
                UUID.fromString(words[1]), Integer.parseInt(words[2]), Long.parseLong(words[3]));
        var node = new Node(identity.cluster(), identity.node());
        if (fenced.put(node, identity.incarnation()) != null) {
          throw new IllegalArgumentException("the node is listed twice");
        }
      } catch (IllegalArgumentException e) {
        throw unusableFile("\"%s\": %s".formatted(line, e.getMessage()));
      }
    }
    return fenced;
  }

  private IOException unusableFile(String reason) {
    return new IOException(
        "%s cannot be used, so the list of fenced nodes is unknown: %s; restore"
                .formatted(file(), reason)
            + " it from a backup. Remove it only after restarting every node that may have"
            + " the disk open, because a fenced node could otherwise corrupt the disk");
  }

  /** Reserves space, so that nodes can still be fenced when the file system is full. */
  void reserve() {
    storage.reserve();
  }

  /** Replaces the file's contents. The new state is durable when this method returns. */
  void write(Map<Node, Long> fenced) throws IOException {
    var text = new StringBuilder(HEADER).append('\n');
    new TreeMap<>(fenced)
        .forEach((node, incarnation) ->
            text.append(
                "%s %s %d %d\n".formatted(LINE_KEYWORD, node.cluster, node.number, incarnation)));
    storage.write(text.toString());
  }
}

package io.mirrorctl.node.daemon.sharing;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.base.Splitter;
import com.google.common.collect.ImmutableList;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.stream.Stream;

/**
 * The record of which hosts share an array. Every change is idempotent.
 *
 * @param group the ID under which the sharers hold the array's claim; they may write only while the
 *     claim has this ID
 * @param sharers the current attachments, at most one for each host
 * @param ended the latest attachments that have ended, oldest first
 */
record SharerRecord(UUID group, ImmutableList<Sharer> sharers, ImmutableList<Ended> ended) {
  static final SharerRecord NONE =
      new SharerRecord(new UUID(0, 0), ImmutableList.of(), ImmutableList.of());

  /** The limits keep the record below the size that the store accepts. */
  static final int MAX_SHARERS = 64;

  static final int MAX_ENDED = 256;

  private static final String VERSION = "version 1";

  /**
   * A current attachment.
   *
   * @param renewal a number that changes whenever a node reports that it has heard from the client
   */
  record Sharer(Client client, Duration ioTimeout, long renewal) {}

  /** An attachment that is never admitted again. */
  record Ended(Client client, Cause cause) {}

  /** The reasons for which an attachment ends. */
  enum Cause {
    DETACHED("it was detached"),
    REVOKED("it was revoked by detach --host"),
    EXPIRED("the nodes had no contact with it for its I/O timeout"),
    REPLACED("a host of the same name has attached the array since"),
    DISPLACED("the array was attached exclusively or ZooKeeper's data was recreated since");

    private final String explanation;

    Cause(String explanation) {
      this.explanation = explanation;
    }

    /** Returns a clause that says that the attachment has ended, and why. */
    String description() {
      return "the shared attachment has ended, because " + explanation;
    }

    String permanentRefusal() {
      return description() + "; " + ExclusiveClientAttachLock.PERMANENT_REFUSAL;
    }
  }

  boolean contains(Client client) {
    return sharers.stream().anyMatch(sharer -> sharer.client().equals(client));
  }

  /** Returns why a client's attachment has ended, if the record still lists that. */
  Optional<Cause> endOf(Client client) {
    return ended.stream()
        .filter(one -> one.client().id().equals(client.id()))
        .map(Ended::cause)
        .findFirst();
  }

  /** Returns whether a host shares the array or is known to have shared it. */
  boolean knows(String host) {
    return Stream.concat(sharers.stream().map(Sharer::client), ended.stream().map(Ended::client))
        .anyMatch(client -> client.name().equals(host));
  }

  /** Returns the record of a new group, which has none of the earlier sharers. */
  SharerRecord withNewGroup(UUID id) {
    return id.equals(group)
        ? this
        : new SharerRecord(id, ImmutableList.of(), end(_ -> true, Cause.DISPLACED).ended);
  }

  /**
   * Adds or renews a sharer, and ends any other attachment of its host. The caller has checked that
   * the client had not ended before any {@linkplain #withNewGroup new group} began.
   */
  SharerRecord admit(Sharer admitted) {
    Client client = admitted.client();
    SharerRecord rest =
        end(
            other -> other.client().name().equals(client.name()) && !other.client().equals(client),
            Cause.REPLACED);
    return new SharerRecord(
        group,
        Stream.concat(
                rest.sharers.stream().filter(other -> !other.client().equals(client)),
                Stream.of(admitted))
            .collect(toImmutableList()),
        rest.ended.stream().filter(one -> !one.client().equals(client)).collect(toImmutableList()));
  }

  /** Renews those of the given clients whose attachment has not ended. */
  SharerRecord renew(List<Client> clients, long renewal) {
    return new SharerRecord(
        group,
        sharers.stream()
            .map(sharer ->
                clients.contains(sharer.client())
                    ? new Sharer(sharer.client(), sharer.ioTimeout(), renewal)
                    : sharer)
            .collect(toImmutableList()),
        ended);
  }

  /** Ends the selected attachments. */
  SharerRecord end(Predicate<Sharer> selected, Cause cause) {
    List<Sharer> remaining = new ArrayList<>();
    List<Ended> all = new ArrayList<>(ended);
    for (Sharer sharer : sharers) {
      if (selected.test(sharer)) {
        all.add(new Ended(sharer.client(), cause));
      } else {
        remaining.add(sharer);
      }
    }
    while (all.size() > MAX_ENDED) {
      all.remove(all.stream().filter(one -> hasSeveral(all, one)).findFirst().orElse(all.get(0)));
    }
    return new SharerRecord(group, ImmutableList.copyOf(remaining), ImmutableList.copyOf(all));
  }

  /** A host's last entry is dropped last, because a revocation must recognize the host's name. */
  private static boolean hasSeveral(List<Ended> all, Ended entry) {
    String host = entry.client().name();
    return all.stream().filter(one -> one.client().name().equals(host)).count() > 1;
  }

  String encode() {
    var text = new StringBuilder(VERSION + "\ngroup " + group + "\n");
    for (Sharer sharer : sharers) {
      long timeout = sharer.ioTimeout().toMillis();
      text.append("sharer " + encode(sharer.client()) + " " + timeout + " " + sharer.renewal());
      text.append('\n');
    }
    for (Ended one : ended) {
      String cause = one.cause().name().toLowerCase(Locale.ROOT);
      text.append("ended " + encode(one.client()) + " " + cause + "\n");
    }
    return text.toString();
  }

  private static String encode(Client client) {
    return client.name() + " " + client.id();
  }

  /**
   * Parses the result of {@link #encode}.
   *
   * @throws IOException if the text is invalid or has another version
   */
  static SharerRecord decode(String text) throws IOException {
    List<String> lines = text.lines().toList();
    if (lines.isEmpty() || !lines.getFirst().equals(VERSION)) {
      throw new IOException(
          "the record of the sharing hosts is damaged or was written by a later release; run the"
              + " same release on all nodes");
    }
    UUID group = NONE.group;
    ImmutableList.Builder<Sharer> sharers = ImmutableList.builder();
    ImmutableList.Builder<Ended> ended = ImmutableList.builder();
    for (String line : lines.subList(1, lines.size())) {
      List<String> words = Splitter.on(' ').splitToList(line);
      try {
        switch (words.getFirst()) {
          case "group" -> group = UUID.fromString(words.get(1));
          case "sharer" ->
              sharers.add(
                  new Sharer(
                      client(words),
                      Duration.ofMillis(Integer.parseUnsignedInt(words.get(3))),
                      Long.parseLong(words.get(4))));
          case "ended" ->
              ended.add(
                  new Ended(client(words), Cause.valueOf(words.get(3).toUpperCase(Locale.ROOT))));
          default -> throw new IllegalArgumentException("unknown kind of line");
        }
      } catch (IllegalArgumentException | IndexOutOfBoundsException e) {
        throw new IOException("the record of the sharing hosts has an invalid line: " + line, e);
      }
    }
    return new SharerRecord(group, sharers.build(), ended.build());
  }

  private static Client client(List<String> words) {
    return new Client(UUID.fromString(words.get(2)), words.get(1));
  }
}

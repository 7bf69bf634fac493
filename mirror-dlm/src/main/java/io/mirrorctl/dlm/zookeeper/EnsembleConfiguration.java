package io.mirrorctl.dlm.zookeeper;

import java.util.LinkedHashSet;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * What an ensemble says of itself in {@code /zookeeper/config}.
 *
 * @param members where clients reach its servers: {@code host:port}
 */
record EnsembleConfiguration(long version, Set<String> members) {
  private static final String HOST = "(\\[[^]]+]|[^:;|\\[]+)";

  /**
   * {@code server.1=host:2888:3888:participant;0.0.0.0:2181}; the part for clients may be missing.
   */
  private static final Pattern SERVER =
      Pattern.compile(
          "^server\\.\\d+\\s*=\\s*" + HOST + ":\\d+:\\d+[^;]*(?:;(?:" + HOST + ":)?(\\d+))?\\s*$",
          Pattern.MULTILINE);

  private static final Pattern VERSION =
      Pattern.compile("^version=(\\p{XDigit}{1,15})\\s*$", Pattern.MULTILINE);
  private static final Pattern EVERY_ADDRESS = Pattern.compile("0\\.0\\.0\\.0|\\[[0:]+]");
  private static final Pattern THIS_HOST = Pattern.compile("localhost|127\\..*|\\[[0:]+:0*1]");

  /**
   * Leaves out servers whose address says nothing to clients.
   *
   * @param port of all servers for this client, if it is not the one that they announce; else empty
   * @param local whether servers on the loopback address can be meant
   */
  static EnsembleConfiguration parse(String text, Optional<String> port, boolean local) {
    Set<String> members = new LinkedHashSet<>();
    Matcher server = SERVER.matcher(text);
    while (server.find()) {
      Optional<String> told = Optional.ofNullable(server.group(2)).filter(host -> !isEvery(host));
      String host = told.orElse(server.group(1));
      Optional<String> at = port.or(() -> Optional.ofNullable(server.group(3)));
      if (at.isPresent() && !isEvery(host) && (local || !isThisHost(host))) {
        members.add(host + ":" + at.get());
      }
    }
    Matcher version = VERSION.matcher(text);
    return new EnsembleConfiguration(
        version.find() ? Long.parseLong(version.group(1), 16) : 0, members);
  }

  private static boolean isEvery(String host) {
    return EVERY_ADDRESS.matcher(host).matches();
  }

  static boolean isThisHost(String host) {
    return THIS_HOST.matcher(host).matches();
  }
}

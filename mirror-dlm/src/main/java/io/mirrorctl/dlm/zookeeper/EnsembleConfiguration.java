package io.mirrorctl.dlm.zookeeper;

import java.util.LinkedHashSet;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The configuration that an ensemble publishes in {@code /zookeeper/config}.
 *
 * @param members the client addresses of the servers, as {@code host:port}
 */
record EnsembleConfiguration(long version, Set<String> members) {
  private static final String HOST = "(\\[[^]]+]|[^:;|\\[]+)";
  private static final String ADDRESS = "(?:;(?:(?:" + HOST + ":)?(\\d+))?)?";

  /**
   * Matches a line such as {@code server.1=host:2888:3888:participant;0.0.0.0:2181}. The client
   * address after the first semicolon and the TLS address after a second one are optional.
   */
  private static final Pattern SERVER =
      Pattern.compile(
          "^server\\.\\d+\\s*=\\s*" + HOST + ":\\d+:\\d+[^;\\n]*" + ADDRESS + ADDRESS + "\\s*$",
          Pattern.MULTILINE);

  private static final Pattern VERSION =
      Pattern.compile("^version=(\\p{XDigit}{1,15})\\s*$", Pattern.MULTILINE);
  private static final Pattern WILDCARD_ADDRESS = Pattern.compile("0\\.0\\.0\\.0|\\[[0:]+]");
  private static final Pattern LOOPBACK_HOST =
      Pattern.compile("localhost|127(\\.\\d+){1,3}|\\[[0:]+:0*1]|[0:]+:0*1");

  /**
   * Parses a configuration, omitting the servers whose address is unusable for clients.
   *
   * @param port the TLS port of the servers that announce none, or empty if this client uses no TLS
   * @param allowLoopback whether loopback addresses are usable
   */
  static EnsembleConfiguration parse(String text, Optional<String> port, boolean allowLoopback) {
    Set<String> members = new LinkedHashSet<>();
    Matcher server = SERVER.matcher(text);
    while (server.find()) {
      Optional<String> securePort = port.map(_ -> server.group(5));
      Optional<String> clientHost =
          Optional.ofNullable(server.group(securePort.isPresent() ? 4 : 2))
              .filter(host -> !isWildcard(host));
      String host = clientHost.orElse(server.group(1));
      Optional<String> clientPort =
          securePort.or(() -> port).or(() -> Optional.ofNullable(server.group(3)));
      if (clientPort.isPresent() && !isWildcard(host) && (allowLoopback || !isLoopback(host))) {
        members.add(host + ":" + clientPort.get());
      }
    }
    Matcher version = VERSION.matcher(text);
    return new EnsembleConfiguration(
        version.find() ? Long.parseLong(version.group(1), 16) : 0, members);
  }

  private static boolean isWildcard(String host) {
    return WILDCARD_ADDRESS.matcher(host).matches();
  }

  static boolean isLoopback(String host) {
    return LOOPBACK_HOST.matcher(host).matches();
  }
}

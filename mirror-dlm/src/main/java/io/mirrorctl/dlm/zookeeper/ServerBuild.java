package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.core.env.BuildIdentity;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.zookeeper.server.ServerMetrics;
import org.apache.zookeeper.server.command.FourLetterCommands;

/**
 * The build of mirrorctl that a ZooKeeper server runs. A witness has no node that could publish it,
 * so the server itself reports it, in the name of a metric in its response to {@code mntr}.
 *
 * @param build empty if the server runs release 0.4 or earlier, or is not mirrorctl's
 */
public record ServerBuild(Optional<BuildIdentity> build) {
  static final String COMMAND = "mntr";

  private static final String WHITELIST = "zookeeper.4lw.commands.whitelist";
  private static final String METRIC = "mirrorctl_build_";
  private static final Pattern LINE = Pattern.compile("(?m)^zk_" + METRIC + "(\\S{1,256})\t");

  /** Makes the server in this process report its build. Call this each time that it starts. */
  static synchronized void announce() {
    String allowed = System.getProperty(WHITELIST, "srvr");
    if (!allowed.contains(COMMAND)) {
      System.setProperty(WHITELIST, allowed + "," + COMMAND);
    }
    FourLetterCommands.resetWhiteList();
    ServerMetrics.getMetrics()
        .getMetricsProvider()
        .getRootContext()
        .registerGauge(METRIC + BuildIdentity.current(), () -> 1);
  }

  /** Parses a response. Returns empty if it proves nothing, as during an election. */
  static Optional<ServerBuild> parse(String response) {
    Matcher line = LINE.matcher(response);
    if (line.find()) {
      return Optional.of(new ServerBuild(Optional.of(new BuildIdentity(line.group(1)))));
    }
    return response.startsWith("zk_version") || response.contains("not in the whitelist")
        ? Optional.of(new ServerBuild(Optional.empty()))
        : Optional.empty();
  }
}

package io.mirrorctl.node.daemon.why;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.daemon.NodeRequest;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.stream.Stream;
import tools.jackson.databind.JsonNode;

/**
 * Tracks the operator commands that this node is still executing, excluding queries.
 *
 * <p>Threading: may be used from any thread.
 */
public final class RunningAdminCommandTracker {
  private final ConcurrentLinkedQueue<RunningCommand> running = new ConcurrentLinkedQueue<>();
  private final Env env;

  RunningAdminCommandTracker(Env env) {
    this.env = env;
  }

  /** A command that is being executed. Closing this object marks the command as finished. */
  public final class RunningCommand implements AutoCloseable {
    final CommandText text;

    /** The array to which the command applies, if any. */
    final Optional<String> array;

    final long startMillis = env.millis();

    private RunningCommand(CommandText text, Optional<String> array) {
      this.text = text;
      this.array = array;
    }

    @Override
    public void close() {
      running.remove(this);
    }
  }

  /** Registers the request as running, unless it is a query. */
  RunningCommand begin(NodeRequest<?> request) {
    JsonNode json = ControlSocketJsonSettings.MAPPER.valueToTree(request);
    String verb = json.path("do").asString("");
    String[] arguments =
        Stream.of("array", "disk", "node")
            .map(json::path)
            .filter(JsonNode::isString)
            .map(JsonNode::asString)
            .toArray(String[]::new);
    var command =
        new RunningCommand(
            CommandText.of(commandName(request, verb), arguments),
            Optional.ofNullable(json.path("array").asString(null)));
    if (!(request instanceof NodeRequest.Query)) {
      running.add(command);
    }
    return command;
  }

  private static String commandName(NodeRequest<?> request, String verb) {
    return switch (request) {
      case NodeRequest.Scrub scrub -> scrub(scrub);
      case NodeRequest.ChangeTarget change -> change.target().typed();
      case NodeRequest.FinishReplace _ -> "replace";
      default -> verb;
    };
  }

  private static String scrub(NodeRequest.Scrub request) {
    return request.repair() ? "repair" : "check";
  }

  /** Returns the running commands in order of arrival. */
  List<RunningCommand> all() {
    return List.copyOf(running);
  }
}

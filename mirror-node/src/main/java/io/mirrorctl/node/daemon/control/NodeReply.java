package io.mirrorctl.node.daemon.control;

import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonTypeName;
import tools.jackson.databind.JsonNode;

/**
 * What a node says to a request: any number of lines of progress, then one answer, each a line of
 * JSON. Empty lines in between only show that the node lives.
 */
@JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "reply")
sealed interface NodeReply {

  /** How far it came, or an event. */
  @JsonTypeName("progress")
  record Progress(JsonNode value) implements NodeReply {}

  /** It was done. */
  @JsonTypeName("done")
  record Done(JsonNode value) implements NodeReply {}

  /**
   * It was not done.
   *
   * @param exit the exit code for the command
   */
  @JsonTypeName("failed")
  record Failed(String message, int exit) implements NodeReply {}
}

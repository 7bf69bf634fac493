package io.mirrorctl.node.daemon.control;

import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.node.daemon.ProvisioningRefusal;
import io.mirrorctl.node.daemon.VolumeProvisioning;
import tools.jackson.databind.JsonNode;

/**
 * A line of JSON that a node sends in reply to a request. The node sends any number of progress
 * lines and then one final response. Empty lines between replies are heartbeats, which show that
 * the node is alive.
 */
@JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "reply")
sealed interface NodeReply {

  /** A progress report or an event. */
  @JsonTypeName("progress")
  record Progress(JsonNode value) implements NodeReply {}

  /** The response to a request that succeeded. */
  @JsonTypeName("done")
  record Done(JsonNode value) implements NodeReply {}

  /**
   * The response to a request that failed.
   *
   * @param exit the exit status for the command
   */
  @JsonTypeName("failed")
  record Failed(String message, int exit) implements NodeReply {}

  /**
   * The refusal of a {@link VolumeProvisioning} request. Clients of release 0.6 send no such
   * request, and would not understand this reply.
   */
  @JsonTypeName("refused")
  record Refused(String message, ProvisioningRefusal.Reason reason) implements NodeReply {}
}

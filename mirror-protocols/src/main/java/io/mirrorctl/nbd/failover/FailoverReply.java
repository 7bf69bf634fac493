package io.mirrorctl.nbd.failover;

import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;

/** A node's reply to a {@link FailoverRequest}. */
@JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "reply")
@JsonSubTypes({
  @JsonSubTypes.Type(value = FailoverReply.Accepted.class, name = "accepted"),
  @JsonSubTypes.Type(value = FailoverReply.Refused.class, name = "refused")
})
public sealed interface FailoverReply {
  /**
   * The record after the request.
   *
   * @param committed whether the node wrote exactly this record after it had received the request;
   *     otherwise, the record may be out of date
   * @param served whether the node serves the array
   */
  record Accepted(FailoverView view, boolean committed, boolean served) implements FailoverReply {}

  /** The refusal of a request, with a message that says what to do. */
  record Refused(Refusal code, String message) implements FailoverReply {}

  /** The reason for a refusal. */
  enum Refusal {
    /** This node cannot decide now, but another one might. The request may still take effect. */
    UNAVAILABLE,
    /** No host has attached the array with failover. */
    NOT_IN_USE,
    SETTINGS_DIFFER,
    TOO_MANY_CANDIDATES,
    NO_HOLDER,
    MOVE_IN_PROGRESS,
    /** The destination is not a candidate. */
    UNKNOWN_HOST,
    /** The destination is the holder. */
    ALREADY_THERE,
    /** The destination cannot take the array now, or no candidate can. */
    NO_STANDBY,
    /** A node or a supervisor of release 0.6 is in the way. */
    EARLIER_RELEASE
  }
}

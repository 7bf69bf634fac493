package io.mirrorctl.dlm.member;

/** What became of a service other than a join. */
public sealed interface ServiceResult {

  /** How a program can end with it. */
  default Status status() {
    return switch (this) {
      case Done _ -> Status.DONE;
      case NotMember _ -> Status.NOT_MEMBER;
      case Refused _ -> Status.REFUSED;
      case Transient _ -> Status.TRANSIENT;
    };
  }

  /** The case at hand, for people. */
  String text();

  /** Done; the epoch is that of the view in which it shows, or which will show it. */
  record Done(long epoch, String text) implements ServiceResult {}

  /** The node that asks, or the one asked about, is not a member. */
  record NotMember(String text) implements ServiceResult {}

  /** The service is not for this case. */
  record Refused(String text) implements ServiceResult {}

  /** The servers do not answer at the moment; nothing is known about what was asked. */
  record Transient(String text) implements ServiceResult {}
}

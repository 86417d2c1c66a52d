/* What a partner may say about a block after it has lost its disk (docs/explanation/protocol.md, the Lost disks rule).
 *
 * Property: the address is never leased to two clients at once (the assertion in the other's last step).
 *
 * The owner claims a block, as its own share or with the other's consent, and leases its address to client 1 unheard.
 * It then loses its disk. The other claims the block if it may, and leases the address to client 2.
 */

/* Each rule can be left out with -DWITHOUT=NAME. */
#define GIVES_NO_CONSENT 1    /* for a lead time, the owner consents to no claim */
#define DISCLAIMS_NOTHING 2   /* nor does it say that a consent which it got is unused */
#define LOSS_IS_NOTICED 3     /* an answer counts only after the owner has had the message that shows a loss */
#if defined(WITHOUT) && !WITHOUT
#error WITHOUT names no rule
#endif
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)
#define NEEDS(name, condition) (!RULE(name) || (condition))

#define LEAD 2 /* ticks */

bit is_owners_share;

/* The owner's. */
bit owns, has_unnoticed_loss;
byte wait_remaining;

/* The other's. */
bit has_granted, may_claim;

/* The ground truth. */
byte holder_remaining;

#define STEP d_step {
#define END }

#define may_answer(rule) (!owns && NEEDS(LOSS_IS_NOTICED, !has_unnoticed_loss) && NEEDS(rule, wait_remaining == 0))

active proctype owner() {
    if
    :: is_owners_share = 1
    :: may_claim = 1
    fi;
end:
    do
    :: STEP !is_owners_share && !has_granted && may_claim ->
        printf("the owner claims the block with the other's consent\n");
        has_granted = 1;
        may_claim = 0;
        owns = 1 END
    :: STEP is_owners_share && !may_claim && !has_unnoticed_loss && wait_remaining == 0 ->
        printf("the owner claims the block as its share\n");
        owns = 1 END
    :: STEP owns ->
        printf("the owner leases the address to client 1\n");
        holder_remaining = LEAD END
    :: STEP
        printf("the owner starts with a new disk\n");
        owns = 0;
        has_unnoticed_loss = 1;
        wait_remaining = 0 END
    :: STEP has_unnoticed_loss ->
        printf("the owner learns of its loss\n");
        has_unnoticed_loss = 0;
        wait_remaining = LEAD END
    :: STEP is_owners_share && may_answer(GIVES_NO_CONSENT) ->
        printf("the owner consents to the other's claim\n");
        may_claim = 1 END
    :: STEP has_granted && may_answer(DISCLAIMS_NOTHING) ->
        printf("the owner disclaims the block\n");
        has_granted = 0;
        may_claim = 1 END
    od
}

active proctype other() {
end:
    do
    :: STEP may_claim ->
        printf("the other leases the address to client 2\n");
        assert(holder_remaining == 0) END
    :: STEP
        printf("tick\n");
        wait_remaining = wait_remaining - (wait_remaining > 0);
        holder_remaining = holder_remaining - (holder_remaining > 0) END
    od
}

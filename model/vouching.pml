/* Vouching (docs/explanation/protocol.md), for a mesh's replica set: the head 0, and the witnesses 1 and 2.
 *
 * Property: the head gives the address to client 2 only when client 1 no longer holds it, and gets no further renewal.
 * A second assertion says that the witnesses of a silent head may renew for as long as they answer each other.
 *
 * Any message may be lost, so each link may fail in either direction, for any time. Nodes restart. No disk is lost.
 */

#define LEASE 2 /* in ticks */
#define VALID 2 /* how long a member's word lasts */

/* Each rule can be left out with -DWITHOUT=NAME. */
#define WITNESS_LAPSES 1     /* a witness serves only on the word of the head, or of the other witness */
#define HEAD_OUTWAITS_WORD 2 /* the head declares a witness down only once its own word has run out */
#define HEAD_NEEDS_WITNESS 3 /* and only while the other witness is active */
#define VOTE_COVERS_WORD 4   /* a vote reports the renewals that a member which is down can grant on the voter's word */
#define RESTART_KEEPS_WORD 5 /* after a restart, a node assumes that it has just vouched for the live members */
#define WORD_NEEDS_RECORDS 6 /* a message vouches only once the receiver has the sender's records */
#define RETURN_NEEDS_HEAD 7  /* a witness that was declared down serves only on the head's word */
#if defined(WITHOUT) && !WITHOUT
#error WITHOUT names no rule
#endif
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)
#define NEEDS(name, condition) (WITHOUT == name || (condition))

#define ACTIVE 0
#define DOWN 1
#define REJOINED 2

/* All times are the ticks that are left. */
typedef Node {
    byte member[3]; /* its copy of the replica set */
    byte given[3];  /* its own word for each member */
    byte got[3];    /* each member's word for it */
    byte expiry;    /* of client 1's lease, as far as it knows */
    byte owed;      /* the renewals on its word, by a member that is down */
    bit has_agreed, has_voted, knows_reuse;
}

Node node[3];
byte holder, wait;

#define other(w) (3 - (w))
#define COUNT_DOWN(time) time = (time > 0 -> time - 1 : 0)
#define RAISE(time, to) time = (time < (to) -> (to) : time)
#define by_witness(w) (node[w].got[other(w)] || node[w].member[other(w)] == DOWN)
#define may_serve(w) (w == 0 || NEEDS(WITNESS_LAPSES, \
    node[w].got[0] || by_witness(w) && NEEDS(RETURN_NEEDS_HEAD, node[w].member[w] == ACTIVE)))
#define has_vote_of(w) (node[w].has_voted || node[0].member[w] == DOWN)

inline merge_member(sender, receiver, m) {
    if
    :: node[sender].member[m] > node[receiver].member[m] ->
        node[receiver].member[m] = (receiver == m -> REJOINED : node[sender].member[m]);
        if
        :: node[receiver].member[m] == DOWN -> node[receiver].owed = node[receiver].given[m] + LEASE
        :: else
        fi;
        if
        :: receiver == 0 -> node[1].has_voted = 0; node[2].has_voted = 0
        :: else
        fi
    :: else
    fi
}

inline merge_set(a, b) {
    merge_member(a, b, 1);
    merge_member(a, b, 2)
}

inline age(i) {
    COUNT_DOWN(node[i].given[1]); COUNT_DOWN(node[i].given[2]);
    COUNT_DOWN(node[i].got[0]); COUNT_DOWN(node[i].got[1]); COUNT_DOWN(node[i].got[2]);
    COUNT_DOWN(node[i].expiry); COUNT_DOWN(node[i].owed)
}

inline vouch() {
    printf("%d vouches for %d\n", from, to);
    merge_set(from, to);
    node[from].given[to] = VALID;
    node[to].got[from] = VALID
}

proctype link(byte from; byte to) {
end:
    do
    :: d_step { node[from].member[to] == DOWN || to == 0 ->
        printf("%d sends its members to %d\n", from, to);
        merge_set(from, to) }
    :: d_step { node[from].member[to] != DOWN && to != 0 ->
        vouch();
        RAISE(node[to].expiry, node[from].expiry);
        node[to].knows_reuse = node[to].knows_reuse | node[from].knows_reuse;
        /* The head has told nobody of a loss, so it may be dead, and these two must go on. */
        assert(node[0].member[1] != ACTIVE || node[0].member[2] != ACTIVE || may_serve(to)) }
    :: d_step { node[from].member[to] != DOWN && to != 0 && !RULE(WORD_NEEDS_RECORDS) -> vouch() }
    od
}

proctype witness(byte w) {
end:
    do
    :: d_step { node[0].member[w] == ACTIVE && NEEDS(HEAD_OUTWAITS_WORD, !node[0].given[w]) &&
            NEEDS(HEAD_NEEDS_WITNESS, node[0].member[other(w)] == ACTIVE) ->
        printf("0 declares %d down\n", w);
        node[0].member[w] = DOWN;
        node[other(w)].has_voted = 0;
        wait = LEASE }
    :: d_step { !node[0].expiry && !wait && node[0].member[w] != DOWN && !node[w].expiry ->
        printf("%d agrees to the end\n", w);
        merge_set(0, w);
        merge_set(w, 0);
        node[w].has_agreed = 1;
        node[w].has_voted = 1;
        node[0].expiry = (RULE(VOTE_COVERS_WORD) -> node[w].owed : 0) }
    od
}

proctype steps(byte i) {
end:
    do
    :: d_step { may_serve(i) && !node[i].has_agreed && !node[i].knows_reuse ->
        printf("%d grants the address to client 1\n", i);
        holder = LEASE;
        assert(!holder || !node[0].knows_reuse);
        RAISE(node[i].expiry, LEASE) }
    :: d_step { true ->
        printf("%d restarts\n", i);
        node[i].got[0] = 0; node[i].got[1] = 0; node[i].got[2] = 0;
        node[i].given[1] = (i != 1 && RULE(RESTART_KEEPS_WORD) -> VALID : 0);
        node[i].given[2] = (i != 2 && RULE(RESTART_KEEPS_WORD) -> VALID : 0);
        node[i].owed = (RULE(RESTART_KEEPS_WORD) -> node[i].owed : 0) } /* from the stored time of the loss */
    od
}

proctype head() {
end:
    do
    :: d_step { true ->
        printf("tick\n");
        COUNT_DOWN(holder); COUNT_DOWN(wait);
        age(0); age(1); age(2) }
    :: d_step { has_vote_of(1) && has_vote_of(2) && !node[0].expiry && !wait && !node[0].knows_reuse ->
        printf("0 grants the address to client 2\n");
        assert(!holder);
        node[0].knows_reuse = 1 }
    od
}

init {
    atomic {
        run link(0, 1); run link(0, 2); run link(1, 0); run link(1, 2); run link(2, 0); run link(2, 1);
        run witness(1); run witness(2);
        run steps(0); run steps(1); run steps(2);
        run head()
    }
}

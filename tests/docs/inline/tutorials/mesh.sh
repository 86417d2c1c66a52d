ip netns
./network-test exec true
